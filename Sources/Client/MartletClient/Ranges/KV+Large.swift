import DequeModule
import MartletProto

// Ranges too large for one response.
extension KV {
  /// The default number of keys in a page.
  public static let pageKeyCount: Int64 = 1000

  /// The keys of a range in the order of their bytes, page by page, all as they were at one
  /// revision: that of the first page, or the one that `options` name. Options that order the keys
  /// are not possible here (`invalidArgument`); its limit bounds all pages together.
  ///
  ///     for try await page in client.kv.pages(.prefix("user/")) {
  ///       for user in page.keyValues { ... }
  ///     }
  ///
  /// A page has `pageKeyCount` keys, or fewer if they exceed 8 MiB. The keys are transferred as
  /// for ``stream(_:_:)``. Throws `compacted` when the revision is compacted on the way.
  public func pages(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions(),
    pageKeyCount: Int64 = KV.pageKeyCount
  ) -> RangePages {
    RangePages(kv: self, range: range, options: options, pageKeyCount: max(1, pageKeyCount))
  }

  /// The keys of a range in the order of their bytes, all as they were at one revision, sent by the
  /// server in one stream, or requested in pages if the server is too old. A slow reader holds the
  /// server back. When the connection is lost the stream resumes at another member after the last
  /// key.
  ///
  /// Options as with `pages`. Throws `compacted` when it has to resume and the revision has been
  /// compacted.
  public func stream(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) -> RangeStream {
    RangeStream(kv: self, range: range, options: options)
  }
}

/// See `KV.pages`.
public struct RangePages: AsyncSequence, Sendable {
  public typealias Element = RangeResult
  public typealias Failure = ClientError

  let kv: KV
  let range: KeyRange
  let options: RangeOptions
  let pageKeyCount: Int64

  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  public struct AsyncIterator: AsyncIteratorProtocol {
    private let pages: RangePages
    private var reader: RangeReader<Etcdserverpb.RangeResponse>
    /// The pairs that were received but not yet returned, and the size of their keys and values.
    private var pairs: Deque<Mvccpb.KeyValue> = []
    private var bytes: Int = 0
    /// The header of the first piece, the number of keys from `pairs` on, and whether any follow `pairs`.
    private var rest: Etcdserverpb.RangeResponse?
    private var isFirst: Bool = true

    init(_ pages: RangePages) {
      self.pages = pages
      let request: Etcdserverpb.RangeRequest = pages.options.request(pages.range, pages.kv.scope)
      reader = RangeReader(KVSource(kv: pages.kv), request, firstKeys: pages.pageKeyCount)
    }

    public mutating func next() async throws -> RangeResult? {
      try await next(isolation: nil)
    }

    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(ClientError) -> RangeResult? {
      guard pages.options.order == nil else { throw .sortedInPieces }
      while pairs.count < pages.pageKeyCount, bytes < PageSize.bytesMax,
        let piece = try await reader.next()
      {
        rest = Etcdserverpb.RangeResponse(
          header: rest?.header ?? piece.header,
          more: piece.more,
          count: piece.count + Int64(pairs.count)
        )
        pairs += piece.kvs
        bytes += piece.contentBytes
      }
      guard var page = rest, isFirst || !pairs.isEmpty else { return nil }
      isFirst = false
      page.kvs = Array(pairs.prefix(Int(clamping: pages.pageKeyCount)))
      pairs.removeFirst(page.keyCount)
      bytes -= page.contentBytes
      rest?.count -= Int64(page.keyCount)
      page.more = page.more || !pairs.isEmpty
      return RangeResult(page, pages.kv.scope)
    }
  }
}

/// See `KV.stream`.
public struct RangeStream: AsyncSequence, Sendable {
  public typealias Element = KeyValue
  public typealias Failure = ClientError

  let kv: KV
  let range: KeyRange
  let options: RangeOptions

  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  public struct AsyncIterator: AsyncIteratorProtocol {
    private let stream: RangeStream
    private var reader: RangeReader<Etcdserverpb.RangeResponse>
    private var pairs: ArraySlice<Mvccpb.KeyValue> = []
    private var pieceCount: Int = 0

    init(_ stream: RangeStream) {
      self.stream = stream
      let request: Etcdserverpb.RangeRequest = stream.options.request(stream.range, stream.kv.scope)
      reader = RangeReader(KVSource(kv: stream.kv), request)
    }

    public mutating func next() async throws -> KeyValue? {
      try await next(isolation: nil)
    }

    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(ClientError) -> KeyValue? {
      guard stream.options.order ?? .ascending(.key) == .ascending(.key) else {
        throw .sortedInPieces
      }
      // The second piece opens the stream. It is read at once, because an open stream keeps its revision from being compacted.
      while pairs.isEmpty || pieceCount < 2, let piece = try await reader.next() {
        pairs = (pairs + piece.kvs)[...]
        pieceCount += 1
      }
      pieceCount = 2
      return pairs.popFirst().map { KeyValue($0, stream.kv.scope) }
    }
  }
}

extension ClientError {
  fileprivate static var sortedInPieces: ClientError {
    .invalid("a range that is read in parts cannot be sorted")
  }
}
