import MartletBase
package import MartletClient
package import MartletProto

/// The pieces of a `RangeReader` as a sequence. The next piece is read while the caller works on the last one.
///
/// Throws `ClientError`, with the code `compacted` if the revision is compacted before the end.
package struct KeyPages<Page: RangePiece>: AsyncSequence, Sendable {
  package typealias Element = Page

  package let connection: Connection
  var request: Etcdserverpb.RangeRequest

  /// The limit of `request` bounds all pages together.
  package init(_ connection: Connection, _ request: Etcdserverpb.RangeRequest) {
    self.connection = connection
    self.request = request
  }

  /// The keys that begin with `prefix`. A revision of 0 is the newest one.
  package init(_ connection: Connection, prefix: [UInt8], revision: Int64 = 0) {
    self.init(connection, .prefix(prefix))
    request.revision = revision
  }

  package func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(unstarted: connection.reader(request))
  }

  package struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate var unstarted: RangeReader<Page>?
    fileprivate var coming: Prefetch?

    package mutating func next() async throws -> Page? {
      guard let fetch = coming ?? unstarted.map(Prefetch.init) else { return nil }
      let (page, reader) = try await fetch.result()
      unstarted = nil
      coming = reader.position == nil ? nil : Prefetch(reader)
      return page
    }
  }

  /// The reading of one piece. It is cancelled when it is released.
  fileprivate final class Prefetch: Sendable {
    private let task: Task<(Page?, RangeReader<Page>), any Error>

    init(_ reader: RangeReader<Page>) {
      task = Task {
        var advanced: RangeReader<Page> = reader
        let page: Page? = try await advanced.next()
        return (page, advanced)
      }
    }

    deinit { task.cancel() }

    func result() async throws -> (Page?, RangeReader<Page>) {
      try await withTaskCancellationHandler {
        try await task.value
      } onCancel: {
        task.cancel()
      }
    }
  }
}

extension Connection: RangeSource {
  /// If the connection is narrowed and the range has one readable part, the reader needs no narrowing, and can stream.
  package func reader<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    firstKeys: Int64 = PageSize.firstKeys,
    skips: Bool = false
  ) -> RangeReader<Piece> {
    var source: Connection = self
    var readRequest: Etcdserverpb.RangeRequest = request
    if let parts = readable?.parts(of: request), parts.count == 1 {
      source.readable = nil
      readRequest = parts[0].request(like: request)
    }
    return RangeReader(source, readRequest, firstKeys: firstKeys, skips: skips)
  }

  package func page<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) async throws(ClientError) -> Piece {
    var bounded: Connection = self
    bounded.responseBytesMax = bytesMax
    guard let readable else { return try await bounded.call("KV/Range", request, isRead: true) }
    let response: Etcdserverpb.RangeResponse = try await bounded.read(request, within: readable)
    return try Piece(converting: response)
  }

  package func counts(
    _ requests: [Etcdserverpb.RangeRequest]
  ) async throws(ClientError) -> [Int64] {
    let groups: [[Etcdserverpb.RangeRequest]] = requests.map { request in
      readable?.parts(of: request).map { $0.request(like: request) } ?? [request]
    }
    var responses = try await ranges(ArraySlice(groups.joined()))[...]
    return groups.map { group in
      defer { responses = responses.dropFirst(group.count) }
      return responses.prefix(group.count).reduce(0) { $0 + $1.count }
    }
  }

  package var streaming: KV? { readable == nil ? client.kv.withDeadline(timeout) : nil }
}

extension Etcdserverpb.RangeRequest {
  /// All keys that begin with `prefix`.
  package static func prefix(_ prefix: [UInt8]) -> Etcdserverpb.RangeRequest {
    prefix.isEmpty
      ? Etcdserverpb.RangeRequest(key: [0], rangeEnd: RangeEnd.none)
      : Etcdserverpb.RangeRequest(key: prefix, rangeEnd: RangeEnd.ofPrefix(prefix))
  }
}
