import DequeModule

extension Elections {
  /// The current leader, and from then on every new leader and value; nil whenever there is no leader.
  ///
  /// It continues after lost connections, compactions and restores. Leaders in between may then be skipped.
  public func leaders(of name: some BytesConvertible) -> Leaders {
    Leaders(scope: scope, name: name.bytes)
  }

  /// See ``Elections/leaders(of:)``.
  public struct Leaders: AsyncSequence, Sendable {
    public typealias Element = KeyValue?
    public typealias Failure = ClientError

    let scope: CallScope
    let name: [UInt8]

    public func makeAsyncIterator() -> AsyncIterator {
      AsyncIterator(RangeFollower(scope, .contenders(of: name), retriesFirstRead: true))
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
      private var follower: RangeFollower
      private var candidates: [[UInt8]: KeyValue] = [:]
      private var unreported: Deque<KeyValue?> = []
      /// `.none` before the first read.
      private var latest: KeyValue?? = .none

      init(_ follower: RangeFollower) {
        self.follower = follower
      }

      public mutating func next() async throws -> KeyValue?? {
        try await next(isolation: nil)
      }

      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws(ClientError) -> KeyValue?? {
        while unreported.isEmpty {
          var changes = try await follower.next(isolation: actor).changes[...]
          while let change = changes.popFirst() {
            candidates[change.key] = change.keyValue
            // The states within one revision have never existed.
            if changes.first?.revision != change.revision { noteLeader() }
          }
          noteLeader()
        }
        return unreported.popFirst()
      }

      private mutating func noteLeader() {
        let leader: KeyValue? = candidates.values.min { $0.createRevision < $1.createRevision }
        guard latest != .some(leader) else { return }
        latest = .some(leader)
        unreported.append(leader)
      }
    }
  }
}
