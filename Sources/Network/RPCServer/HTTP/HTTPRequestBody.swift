import Synchronization

/// The body of a request that is answered while it arrives. Has one reader. Thread-safe.
///
/// Bytes that have arrived and were not read yet are kept here. The connection accepts no more when there are
/// too many.
package final class HTTPRequestBody: Sendable {
  /// HTTP/1.1: a connection with this many bytes unread is not read any further.
  package static let unreadBytesHigh = 64 << 10

  private struct State {
    var bytes: [UInt8] = []
    var isEnded = false
    var reader: CheckedContinuation<[UInt8]?, Never>?
  }

  private let state = Mutex(State())
  private let wereRead: @Sendable (Int) -> Void

  /// `wereRead` is called, on any thread, with the number of bytes that the reader has taken.
  package init(wereRead: @escaping @Sendable (Int) -> Void = { _ in }) {
    self.wereRead = wereRead
  }

  /// Waits until there are bytes that were not read yet, and returns all of them. nil at the end of the body,
  /// and also when the client is gone or the reader's task is cancelled.
  package func next() async -> [UInt8]? {
    let bytes = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        if let ready = takeOrWait(continuation) { continuation.resume(returning: ready) }
      }
    } onCancel: {
      end()
    }
    if let bytes { wereRead(bytes.count) }
    return bytes
  }

  /// The result of `next` if it is available at once; the outer optional is nil when its
  /// continuation has to wait.
  private func takeOrWait(_ continuation: CheckedContinuation<[UInt8]?, Never>) -> [UInt8]?? {
    state.withLock { state -> [UInt8]?? in
      if !state.bytes.isEmpty {
        let bytes = state.bytes
        state.bytes = []
        return .some(bytes)
      }
      if state.isEnded { return .some(nil) }
      precondition(state.reader == nil, "a body has one reader")
      state.reader = continuation
      return nil
    }
  }

  /// More has arrived.
  package func append(_ bytes: [UInt8]) {
    guard !bytes.isEmpty else { return }
    let reader = state.withLock { state -> CheckedContinuation<[UInt8]?, Never>? in
      let reader = state.reader.take()
      if reader == nil, !state.isEnded { state.bytes.append(contentsOf: bytes) }
      return reader
    }
    reader?.resume(returning: bytes)
  }

  /// Nothing more will arrive.
  package func end() {
    let reader = state.withLock { state in
      state.isEnded = true
      return state.reader.take()
    }
    reader?.resume(returning: nil)
  }
}
