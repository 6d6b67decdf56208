import MartletBase
import MartletClient
package import MartletProto

/// The fields of a response that `KeyPages` needs to request the next page.
package protocol KeyPage: Message {
  /// The revision at which the page was read.
  var revision: Int64 { get }
  /// Whether there may be further keys in the range.
  var more: Bool { get set }
  /// How many keys the range has from this page on. For pages after the first, the count may be too
  /// low.
  var count: Int64 { get }
  /// How many keys are on this page.
  var keyCount: Int { get }
  var firstKey: [UInt8]? { get }
  var lastKey: [UInt8]? { get }
  /// The size of the page's keys and values.
  var contentBytes: Int { get }
}

extension Etcdserverpb.RangeResponse: KeyPage {
  package var revision: Int64 { header?.revision ?? 0 }
  package var keyCount: Int { kvs.count }
  package var firstKey: [UInt8]? { kvs.first?.key }
  package var lastKey: [UInt8]? { kvs.last?.key }
  package var contentBytes: Int { kvs.reduce(0) { $0 + $1.key.count + $1.value.count } }
}

/// Reads a range of keys in pages, in the order of the keys and all as they were at one revision.
///
/// The next page is asked for while the caller works on the last one, and no more than these two are in
/// memory. Throws `ClientError`, with code `compacted` when the revision is compacted on the way.
package struct KeyPages<Page: KeyPage>: AsyncSequence, Sendable {
  package typealias Element = Page

  package let connection: Connection
  var request: Etcdserverpb.RangeRequest
  /// The maximum number of keys on a page.
  package var keysMax = KeyPageSize.keysMax

  /// `request` is for all keys of the range; its limit is not used.
  package init(_ connection: Connection, _ request: Etcdserverpb.RangeRequest) {
    self.connection = connection
    self.request = request
  }

  /// The keys that begin with `prefix`. A revision of 0 is the newest one.
  package init(_ connection: Connection, prefix: [UInt8], revision: Int64 = 0) {
    self.init(connection, .prefix(prefix))
    request.revision = revision
  }

  package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(connection, request, keysMax) }

  package struct AsyncIterator: AsyncIteratorProtocol {
    private let connection: Connection
    /// The request for the next page; nil when there is none.
    private var request: Etcdserverpb.RangeRequest?
    private var coming: PageFetch<Page>?
    private var window: RangeWindow
    private let keysMax: Int64

    init(_ connection: Connection, _ request: Etcdserverpb.RangeRequest, _ keysMax: Int64) {
      self.keysMax = keysMax
      self.connection = connection
      self.request = request
      self.request?.limit = Swift.min(KeyPageSize.first, keysMax)
      window = RangeWindow(from: request.key, to: request.rangeEnd)
    }

    /// The next page that has keys, or an empty first one.
    package mutating func next() async throws -> Page? {
      var isFirst = coming == nil
      while let request {
        var page = try await (coming ?? PageFetch(connection, request)).page()
        self.request = following(page, request)
        coming = self.request.map { PageFetch(connection, $0) }
        page.more = coming != nil
        if isFirst || page.keyCount > 0 { return page }
        isFirst = false
      }
      return nil
    }

    /// The request for the page after `page`; nil when that was the last one.
    private mutating func following(
      _ page: Page,
      _ request: Etcdserverpb.RangeRequest
    ) -> Etcdserverpb.RangeRequest? {
      var next = request
      if next.revision == 0 { next.revision = page.revision }
      if page.more, let first = page.firstKey, let last = page.lastKey {
        next.key = last + [0]
        next.limit = Swift.min(KeyPageSize.next(after: request.limit, page), keysMax)
        if page.count > KeyPageSize.countedMax(next.limit) {
          let depth = RangeWindow.sharedCount(first, last) + 1
          next.rangeEnd = window.end(behind: last, depth: depth)
        }
      } else {
        guard request.rangeEnd != window.end else { return nil }
        next.key = request.rangeEnd
        next.rangeEnd =
          page.count > request.limit / 4
          ? window.nextEnd(from: next.key) : window.widerEnd(from: next.key)
      }
      return next
    }
  }
}

/// How many keys a page has: as many as fit into a few megabytes.
enum KeyPageSize {
  static let first: Int64 = 500
  private static let bytesWanted = 4 << 20
  static let keysMax: Int64 = 65_536
  private static let growthMax: Int64 = 8

  static func next(after limit: Int64, _ page: some KeyPage) -> Int64 {
    let fitting = Int64(page.keyCount * bytesWanted / max(1, page.contentBytes))
    return max(1, min(fitting, limit * growthMax, keysMax))
  }

  /// How many keys the server may count for a page with this limit before the range is divided.
  static func countedMax(_ limit: Int64) -> Int64 { max(10_000, 4 * limit) }
}

/// A page that is being read. It is cancelled when it is no longer awaited.
final class PageFetch<Page: KeyPage>: Sendable {
  private let task: Task<Page, any Error>

  init(_ connection: Connection, _ request: Etcdserverpb.RangeRequest) {
    task = Task { try await connection.page(request) }
  }

  deinit { task.cancel() }

  func page() async throws -> Page {
    try await withTaskCancellationHandler {
      try await task.value
    } onCancel: {
      task.cancel()
    }
  }
}

extension Etcdserverpb.RangeRequest {
  /// All keys that begin with `prefix`.
  package static func prefix(_ prefix: [UInt8]) -> Etcdserverpb.RangeRequest {
    prefix.isEmpty
      ? Etcdserverpb.RangeRequest(key: [0], rangeEnd: RangeEnd.none)
      : Etcdserverpb.RangeRequest(key: prefix, rangeEnd: RangeEnd.ofPrefix(prefix))
  }
}
