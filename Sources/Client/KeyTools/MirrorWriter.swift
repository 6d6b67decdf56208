import MartletClient
package import MartletProto

/// Writes the changes of `make-mirror` to its destination, in their order and through any outage.
///
/// A transaction without a response may be committed at any later time, for example by a member that was paused. It would
/// then undo newer changes. So every transaction requires that one key, the *fence*, is unchanged, and the writer changes that
/// key before it repeats a transaction. A condition on the mirrored keys would not do: a key may be absent both before a
/// transaction and after newer ones.
package struct MirrorWriter {
  /// The outcome of a transaction is unknown, and the user may not read and write a fence.
  package struct UnknownOutcome: Error, CustomStringConvertible {
    let cause: ClientError

    package var description: String {
      "a write to the destination had no response (\(cause.message)), and could overwrite later ones; "
        + "to continue after that, the user needs permission to read the destination's prefix"
    }
  }

  private struct Fence {
    let key: [UInt8]
    /// Its mod revision; 0 while it does not exist.
    var revision: Int64
  }

  private enum Outcome {
    case response(Etcdserverpb.TxnResponse)
    case rejected(ClientError)
    case unknown(ClientError)
  }

  private static let fenceName: [UInt8] = Array("martlet-mirror-fence".utf8)
  /// The most bytes in one transaction, so that transactions with large values have fewer operations.
  private static let bytesMax = 1 << 20

  private let destination: Connection
  private let operationsMax: Int
  /// The most operations of several revisions in one transaction. It shrinks if the destination allows fewer.
  private var joinedOperationsMax: Int
  private let onFence: (_ key: [UInt8]) -> Void
  private var fence: Fence?

  /// `destination` needs `onOutage`. The fence is outside `prefix` if the user's permissions allow that.
  package init(
    _ destination: Connection,
    prefix: [UInt8],
    operationsMax: Int,
    onFence: @escaping (_ key: [UInt8]) -> Void
  ) async throws {
    self.destination = destination
    self.operationsMax = operationsMax
    joinedOperationsMax = operationsMax
    self.onFence = onFence
    for key in Self.fenceKeys(prefix: prefix) where fence == nil {
      fence = try await permittedFence(at: key)
    }
  }

  /// The keys that a mirror with this prefix at the destination may have created as its fence.
  static func fenceKeys(prefix: [UInt8]) -> [[UInt8]] { [fenceName, prefix + fenceName] }

  /// Tests the permissions with a transaction whose condition never holds.
  private func permittedFence(at key: [UInt8]) async throws(ClientError) -> Fence? {
    let request = Etcdserverpb.TxnRequest(
      compare: [.isUnchanged(key, -1)],
      success: [.put(.init(key: key))],
      failure: [.get(key)]
    )
    do throws(ClientError) {
      let response = try await destination.txn(request, isRead: true)
      return Fence(key: key, revision: Self.modRevision(in: response))
    } catch {
      guard error.code == .permissionDenied else { throw error }
      return nil
    }
  }

  private static func modRevision(in response: Etcdserverpb.TxnResponse) -> Int64 {
    guard case .responseRange(let range) = response.responses.first?.response else { return 0 }
    return range.kvs.first?.modRevision ?? 0
  }

  /// Writes the changes of consecutive revisions of the source. Several whole revisions share a transaction, and so a round trip
  /// and a sync. The destination therefore skips some of the source's states, but has no others.
  package mutating func write(revisions: [[Etcdserverpb.RequestOp]]) async throws {
    var rest: ArraySlice<[Etcdserverpb.RequestOp]> = revisions[...]
    while !rest.isEmpty {
      let count: Int = Self.joinableCount(of: rest, operationsMax: joinedOperationsMax)
      try await commit(revisions: rest.prefix(count))
      rest = rest.dropFirst(count)
    }
  }

  /// How many of the first revisions fit in one transaction, which must not change a key twice; at least 1.
  static func joinableCount(
    of revisions: ArraySlice<[Etcdserverpb.RequestOp]>,
    operationsMax: Int
  ) -> Int {
    var keys: Set<[UInt8]> = []
    var bytes: Int = 0
    let fitting = revisions.prefix { operations in
      operations.allSatisfy { operation in
        bytes += operation.encodedSize
        return keys.insert(operation.key).inserted && keys.count <= operationsMax
          && bytes <= bytesMax
      }
    }
    return max(1, fitting.count)
  }

  /// Halves a rejected transaction between revisions, so that those before the one at fault are written.
  private mutating func commit(revisions: ArraySlice<[Etcdserverpb.RequestOp]>) async throws {
    let operations = [Etcdserverpb.RequestOp](revisions.joined())
    guard revisions.count > 1 else { return try await write(operations) }
    guard let rejection: ClientError = try await send(operations) else { return }
    if rejection.code == .tooManyOperations {
      joinedOperationsMax = min(joinedOperationsMax, operations.count / 2)
    }
    let middle: Int = revisions.startIndex + revisions.count / 2
    try await commit(revisions: revisions[..<middle])
    try await commit(revisions: revisions[middle...])
  }

  /// Sends the operations in as few transactions as the limits allow.
  package mutating func write(_ operations: [Etcdserverpb.RequestOp]) async throws {
    var rest: ArraySlice<Etcdserverpb.RequestOp> = operations[...]
    while !rest.isEmpty {
      var bytes = 0
      let fitting = rest.prefix(operationsMax).prefix { operation in
        bytes += operation.encodedSize
        return bytes <= Self.bytesMax
      }
      let count: Int = max(1, fitting.count)
      try await commit(Array(rest.prefix(count)))
      rest = rest.dropFirst(count)
    }
  }

  /// Splits a transaction that exceeds the destination's limits.
  private mutating func commit(_ operations: [Etcdserverpb.RequestOp]) async throws {
    guard let rejection: ClientError = try await send(operations) else { return }
    guard operations.count > 1, rejection.code == .tooManyOperations || rejection.isTooLarge else {
      throw rejection
    }
    let middle: Int = operations.count / 2
    try await commit(Array(operations[..<middle]))
    try await commit(Array(operations[middle...]))
  }

  /// Repeats one transaction until it is committed, or returns the destination's rejection.
  private mutating func send(_ operations: [Etcdserverpb.RequestOp]) async throws -> ClientError? {
    while true {
      var request = Etcdserverpb.TxnRequest(success: operations)
      if let fence {
        request.compare = [.isUnchanged(fence.key, fence.revision)]
        request.failure = [.get(fence.key)]
      }
      switch try await sendOnce(request) {
      case .response(let response):
        if response.succeeded { return nil }
        // Another mirror has changed the fence, or a late write of this one.
        fence?.revision = Self.modRevision(in: response)
      case .rejected(let error): return error
      case .unknown(let error): try await changeFence(after: error)
      }
    }
  }

  /// Makes sure that the transaction that has ended with `error` can have no further effect.
  private mutating func changeFence(after error: ClientError) async throws {
    guard let key = fence?.key else { throw UnknownOutcome(cause: error) }
    destination.onOutage?(error)
    // A late duplicate of this write does no harm, so it is repeated like a read.
    let response = try await destination.txn(.init(success: [.put(.init(key: key))]), isRead: true)
    if fence?.revision == 0 { onFence(key) }
    fence?.revision = response.header?.revision ?? 0
  }

  /// Repeats the request until it may have had an effect, or is rejected for a lasting reason.
  private func sendOnce(_ request: Etcdserverpb.TxnRequest) async throws(ClientError) -> Outcome {
    try await destination.client.retrying(onFailure: destination.onOutage) {
      () async throws(ClientError) -> Outcome in
      do throws(ClientError) {
        return .response(try await destination.waitingForRate.txn(request))
      } catch {
        guard !Task.isCancelled else { throw error }
        if error.isTransient, error.outcome == .unknown { return .unknown(error) }
        guard !error.isTransient, error.outcome == .refused || error.isTooLarge else { throw error }
        return .rejected(error)
      }
    }
  }
}

extension Etcdserverpb.RequestOp {
  /// The key of a put or a deletion.
  fileprivate var key: [UInt8] {
    switch request {
    case .requestPut(let put): put.key
    case .requestDeleteRange(let deletion): deletion.key
    default: []
    }
  }
}
