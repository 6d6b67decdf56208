/// The decoded values of a prefix or a key in memory, which follow the cluster.
///
///     let limits = try await client.cache(TypedPrefix<Int>("limits/"))
///     print(limits["uploads"] ?? 10, limits.status.isCurrent)
///
/// Reading makes no call. During an outage the cache keeps its last content, and ``status`` says so. It reads all keys
/// again after each interruption, so it is also right after a compaction or a restore. Releasing the cache ends it.
///
/// Creating a cache and waiting for it are reads: they are safe to repeat, and throw the common errors of ``ClientError``.
public final class TypedCache<Value: Codable & Sendable>: Sendable {
  struct State {
    var content: TypedSnapshot<Value>
    /// The unread changes of each loop over `changes`.
    var backlogs: [ObjectIdentifier: ChangeBacklog<Value>] = [:]
    var failure: ClientError?
    /// The number of applied changes. The revision also grows without any.
    var changeCount = 0
  }

  let state: Observed<State>
  private let driver: CacheDriver

  init(
    _ scope: CallScope,
    _ range: KeyRange,
    _ prefix: TypedPrefix<Value>
  ) async throws(ClientError) {
    let state = Observed(State(content: TypedSnapshot(prefix)))
    self.state = state
    driver = try await CacheDriver(scope, range) { result in
      switch result {
      case .failure(let error): state.update { $0.failure = error }
      case .success(let update):
        // Outside the lock, because decoding runs the application's code.
        let changes = update.changes.map {
          ($0.key, prefix.change($0.key, to: $0.keyValue, at: $0.revision))
        }
        state.update { state in
          let readers = Array(state.backlogs.keys)
          for (key, change) in changes {
            let existed = state.content.apply(change, to: key)
            for reader in readers {
              state.backlogs[reader]?.add(change, to: key, existed: existed)
            }
          }
          state.content.revision = update.revision
          state.changeCount += changes.count
        }
      }
    }
  }

  /// All values at one revision, which later changes do not affect.
  public var content: TypedSnapshot<Value> { state.read(\.content) }

  /// The value of the key `name` below the prefix; nil if it does not exist or cannot be decoded.
  public subscript(name: String) -> Value? { state.read { $0.content[name] } }

  /// In the cache of one key: its value; nil if it does not exist or cannot be decoded.
  public var value: Value? { self[""] }

  /// Whether the content is current, and since when it is not.
  public var status: CacheStatus { driver.status }

  /// Each key that exists, and then the changes. A slow reader gets only the latest change of each key.
  public var changes: Changes { Changes(cache: self) }

  /// Returns when the cache has all changes up to `revision`, such as that of the program's own write. Throws
  /// `deadlineExceeded` after the client's deadline.
  public func wait(for revision: Int64) async throws(ClientError) {
    try await driver.wait(for: revision)
  }

  /// Returns when the cache has every change that was committed before this call, which makes the next read linearizable.
  public func synchronize() async throws(ClientError) {
    try await driver.wait(for: nil)
  }

  /// Throws when the cache ends with a refusal, such as `permissionDenied`. Returns when the task is cancelled, its group
  /// of services shuts down, or the client is closed. The cache also works without this call.
  public func run() async throws {
    try await runUntilShutdown { [driver] in
      if let failure = await driver.waitForFailure(), failure.code != .closed { throw failure }
    }
  }
}

extension KeyValueStore {
  /// Keeps the values of a prefix in memory. Returns when they have been read.
  public func cache<Value>(
    _ prefix: TypedPrefix<Value>
  ) async throws(ClientError) -> TypedCache<Value> {
    try await TypedCache(kv.scope, prefix.range, prefix)
  }

  /// Keeps the value of one key in memory, as ``TypedCache/value``. Returns when it has been read.
  public func cache<Value>(_ key: TypedKey<Value>) async throws(ClientError) -> TypedCache<Value> {
    try await TypedCache(kv.scope, .key(key.name), key.asPrefix)
  }
}
