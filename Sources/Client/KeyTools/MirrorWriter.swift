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

  private static let fenceName: [UInt8] = Array("martlet-mirror-fence".utf8)
  /// The most bytes in one transaction, so that transactions with large values have fewer operations.
  private static let bytesMax = 1 << 20

  private let destination: Connection
  private let operationsMax: Int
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
    do {
      while try await !attempt(operations) {}
    } catch let error as ClientError
      where operations.count > 1 && (error.code == .tooManyOperations || error.isTooLarge)
    {
      let middle: Int = operations.count / 2
      try await commit(Array(operations[..<middle]))
      try await commit(Array(operations[middle...]))
    }
  }

  /// Returns whether the operations were committed. Otherwise this attempt can have no further effect.
  private mutating func attempt(_ operations: [Etcdserverpb.RequestOp]) async throws -> Bool {
    var request = Etcdserverpb.TxnRequest(success: operations)
    if let fence {
      request.compare = [.isUnchanged(fence.key, fence.revision)]
      request.failure = [.get(fence.key)]
    }
    switch try await sendOnce(request) {
    case .success(let response):
      // Another mirror has changed the fence, or a late write of this one.
      if !response.succeeded { fence?.revision = Self.modRevision(in: response) }
      return response.succeeded
    case .failure(let error):
      guard let key = fence?.key else { throw UnknownOutcome(cause: error) }
      destination.onOutage?(error)
      // A late duplicate of this write does no harm, so it is repeated like a read.
      let response = try await destination.txn(
        .init(success: [.put(.init(key: key))]),
        isRead: true
      )
      if fence?.revision == 0 { onFence(key) }
      fence?.revision = response.header?.revision ?? 0
      return false
    }
  }

  /// Repeats the request until it may have had an effect. The result is a failure if that effect is unknown.
  private func sendOnce(
    _ request: Etcdserverpb.TxnRequest
  ) async throws(ClientError) -> Result<Etcdserverpb.TxnResponse, ClientError> {
    try await destination.client.retrying(onFailure: destination.onOutage) {
      () async throws(ClientError) -> Result<Etcdserverpb.TxnResponse, ClientError> in
      do throws(ClientError) {
        return .success(try await destination.waitingForRate.txn(request))
      } catch {
        guard error.outcome == .unknown, error.isTransient, !Task.isCancelled else { throw error }
        return .failure(error)
      }
    }
  }
}
