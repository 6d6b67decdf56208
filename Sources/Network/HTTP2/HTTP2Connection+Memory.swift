extension HTTP2Connection {
  /// About how much memory a stream and its call take without messages, in bytes.
  package static let streamBytes = 4 << 10

  /// About how much memory the streams hold, including the pooled ones. Up to `requestBytesMax` of what an open stream has
  /// received are assumed to be still in use.
  package func heldBytes(requestBytesMax: Int) -> Int {
    (session?.streams ?? []).reduce(bufferedBytes) { sum, stream in
      sum + Self.streamBytes + stream.state.pointee.headerListBytes
        + min(stream.state.pointee.bodyBytesReceived, requestBytesMax)
    }
  }
}
