extension TypedCache {
  /// See ``TypedCache/changes``. Any number of loops may read it. It throws when the cache ends, and `canceled`.
  public struct Changes: AsyncSequence, Sendable {
    public typealias Element = TypedChange<Value>
    public typealias Failure = ClientError

    let cache: TypedCache

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(cache) }

    public struct AsyncIterator: AsyncIteratorProtocol {
      private let subscription: Subscription
      private var changes: ArraySlice<Element>

      init(_ cache: TypedCache) {
        subscription = Subscription(cache)
        let id = ObjectIdentifier(subscription)
        var content: TypedSnapshot<Value>?
        cache.state.update { state in
          state.backlogs[id] = ChangeBacklog()
          content = state.content
        }
        changes = content?.changes[...] ?? []
      }

      public mutating func next() async throws -> Element? {
        try await next(isolation: nil)
      }

      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws(ClientError) -> Element? {
        guard !Task.isCancelled else { throw .canceled() }
        if changes.isEmpty {
          let id = ObjectIdentifier(subscription)
          let backlog: ChangeBacklog<Value> = try await subscription.cache.state.wait { state in
            guard let backlog = state.backlogs[id], !backlog.isEmpty else {
              return state.failure.map { .failure($0) }
            }
            state.backlogs[id] = ChangeBacklog()
            return .success(backlog)
          }
          changes = backlog.changes[...]
        }
        return changes.popFirst()
      }
    }
  }

  /// Removes a loop's backlog when the loop has ended.
  private final class Subscription: Sendable {
    let cache: TypedCache

    init(_ cache: TypedCache) {
      self.cache = cache
    }

    deinit {
      let id = ObjectIdentifier(self)
      cache.state.update { $0.backlogs[id] = nil }
    }
  }
}

/// The latest unread change of each key. Its size is bounded by the keys that exist now and those that the reader knows.
struct ChangeBacklog<Value: Codable & Sendable> {
  private var items: [[UInt8]: (change: TypedChange<Value>, number: Int, isKnown: Bool)] = [:]
  private var count = 0

  var isEmpty: Bool { items.isEmpty }

  /// In the order in which they were added.
  var changes: [TypedChange<Value>] { items.values.sorted { $0.number < $1.number }.map(\.change) }

  /// `existed` is whether the key existed before this change.
  mutating func add(_ change: TypedChange<Value>, to key: [UInt8], existed: Bool) {
    let isKnown = items[key]?.isKnown ?? existed
    count += 1
    if case .delete = change, !isKnown {
      items[key] = nil
    } else {
      items[key] = (change, count, isKnown)
    }
  }
}
