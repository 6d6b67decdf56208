/// A copy of a range in memory that follows the cluster, from `Client.cache`.
///
///     let config = try await client.cache(.prefix("config/"))
///     print(config.content["config/colour"]?.text ?? "none")
///
/// Reading it makes no call. It holds the whole range at one revision, usually some milliseconds
/// old, and older while no member can be reached; `status` says so. Releasing the cache ends it.
public final class RangeCache: Sendable {
  /// A range at one revision.
  public struct Content: Sendable {
    public fileprivate(set) var revision: Int64 = 0
    private var entries: [[UInt8]: KeyValue] = [:]

    public var count: Int { entries.count }

    public subscript(key: some BytesConvertible) -> KeyValue? { entries[key.bytes] }

    /// All keys in the order of their bytes. They are sorted with each call.
    public var keyValues: [KeyValue] {
      entries.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    fileprivate mutating func apply(_ update: RangeFollower.Update) {
      for change in update.changes { entries[change.key] = change.keyValue }
      revision = update.revision
    }
  }

  private let state = Observed(Content())
  private let driver: CacheDriver

  /// A snapshot of the cached range, which later changes do not affect.
  public var content: Content { state.read { $0 } }

  /// Whether the content is current, and since when it is not.
  public var status: CacheStatus { driver.status }

  /// The error that has ended the cache for good, such as `permissionDenied`. An outage shows only in `status`.
  public var failure: ClientError? { driver.failure }

  init(_ scope: CallScope, _ range: KeyRange) async throws(ClientError) {
    driver = try await CacheDriver(scope, range) { [state] result in
      if case .success(let update) = result { state.update { $0.apply(update) } }
    }
  }
}

extension Client {
  /// Keeps a copy of a range in memory. Returns when the range has been read. Safe to repeat; throws the errors of
  /// `KV.range`.
  public func cache(_ range: KeyRange) async throws(ClientError) -> RangeCache {
    try await RangeCache(scope, range)
  }
}
