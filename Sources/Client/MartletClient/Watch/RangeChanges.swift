/// A change of one key.
public enum RangeChange: Hashable, Sendable {
  /// The key exists, and is new or has changed.
  case put(KeyValue)
  /// The key is gone.
  case delete([UInt8])
}

/// Changes after which the range is as it was at one revision.
public struct RangeChangeBatch: Hashable, Sendable {
  public var changes: [RangeChange]
  public var revision: Int64
}

/// The content of a range, followed by all its changes, from `Client.follow`.
///
///     for try await change in client.follow(.prefix("config/")) {
///       switch change {
///       case .put(let keyValue): print(keyValue.keyText, "is", keyValue.text)
///       case .delete(let key): print(String(decoding: key, as: UTF8.self), "is gone")
///       }
///     }
///
/// First comes each key that exists, then each change. Unlike a watch it continues when it was
/// disconnected for so long that the history is compacted, or the cluster was restored: then the keys are read again, and the
/// differences are reported, deletions included, but not what happened in between.
///
/// The first read fails as any call does. After that it ends with an error only if trying again is
/// of no use, such as `permissionDenied` or `closed`, or `canceled` when the reading task is
/// cancelled. Each loop starts from scratch and remembers the name and a hash of each key.
public struct RangeChanges: AsyncSequence, Sendable {
  public typealias Element = RangeChange
  public typealias Failure = ClientError

  let scope: CallScope
  let range: KeyRange

  /// The range's changes, whole revisions at a time. The first batch has all keys that exist, and comes also when there
  /// are none.
  public var batches: Batches { Batches(scope: scope, range: range) }

  public func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(follower: RangeFollower(scope, range))
  }

  public struct AsyncIterator: AsyncIteratorProtocol {
    var follower: RangeFollower
    private var changes: ArraySlice<RangeChange> = []

    init(follower: RangeFollower) {
      self.follower = follower
    }

    public mutating func next() async throws -> RangeChange? {
      try await next(isolation: nil)
    }

    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(ClientError) -> RangeChange? {
      while changes.isEmpty {
        changes = try await follower.nextBatch(isolation: actor).changes[...]
      }
      return changes.popFirst()
    }
  }

  /// See `RangeChanges.batches`.
  public struct Batches: AsyncSequence, Sendable {
    public typealias Element = RangeChangeBatch
    public typealias Failure = ClientError

    let scope: CallScope
    let range: KeyRange

    public func makeAsyncIterator() -> AsyncIterator {
      AsyncIterator(follower: RangeFollower(scope, range))
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
      var follower: RangeFollower

      public mutating func next() async throws -> RangeChangeBatch? {
        try await next(isolation: nil)
      }

      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws(ClientError) -> RangeChangeBatch? {
        try await follower.nextBatch(isolation: actor)
      }
    }
  }
}

extension RangeFollower {
  /// The first update, and after that those with changes.
  fileprivate mutating func nextBatch(
    isolation actor: isolated (any Actor)?
  ) async throws(ClientError) -> RangeChangeBatch {
    let isFirst = revision == nil
    while true {
      let update = try await next(isolation: actor)
      guard isFirst || !update.changes.isEmpty else { continue }
      let changes: [RangeChange] = update.changes.map {
        $0.keyValue.map(RangeChange.put) ?? .delete($0.key)
      }
      return RangeChangeBatch(changes: changes, revision: update.revision)
    }
  }
}

extension Client {
  /// The content of a range, and then every change to it.
  public func follow(_ range: KeyRange) -> RangeChanges {
    RangeChanges(scope: scope, range: range)
  }
}
