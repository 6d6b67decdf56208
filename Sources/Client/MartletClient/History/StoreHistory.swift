import MartletProto
import MartletRPC

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

/// The times and authors of a Martlet cluster's revisions. All calls are reads: they are safe to repeat, and throw the common
/// errors of ``ClientError``.
public struct StoreHistory: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> StoreHistory {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// When and by whom a change was made.
  public struct Origin: Sendable {
    public var time: Date
    /// Nil if authentication was disabled, or a member made the change.
    public var author: String?
    /// Whether the change is the expiry of a lease.
    public var isExpiry: Bool
  }

  private static let changesPerCallMax = 10_000
  /// Well below the default size limit of a request.
  private static let keyBytesPerCallMax = 512 << 10

  /// The revision that was current at `time`, for `RangeOptions.revision`. Throws `compacted` if the history does not
  /// reach back that far. `isSerializable` lets the member respond from its own state, which can be stale.
  public func revision(
    at time: Date,
    isSerializable: Bool = false
  ) async throws(ClientError) -> Int64 {
    // The added microsecond undoes the rounding error of a date that came from a member.
    guard
      let milliseconds = Int64(exactly: (time.timeIntervalSince1970 * 1000 + 0.001).rounded(.down))
    else { throw .invalid("the time is out of range") }
    let revision = try await lookUp(milliseconds, isSerializable: isSerializable).revision
    guard revision > 0 else {
      throw ClientError(.compacted, "the history does not reach back to \(time)", outcome: .refused)
    }
    return revision
  }

  /// The earliest time that has a readable revision; nil if no revision has a time.
  public func earliestTime() async throws(ClientError) -> Date? {
    let response: Martletpb.RevisionAtResponse
    do {
      response = try await lookUp(0, isSerializable: false)
    } catch {
      guard error.kind == .readAtStandby else { throw error }
      response = try await lookUp(0, isSerializable: true)
    }
    return WireValues.optionalDate(milliseconds: response.earliestTime)
  }

  /// The origin of a put or deletion, such as that at a key's `modRevision`. Nil if there is no such change, or it was
  /// compacted or made without a time. Requires the permission to read the key.
  public func origin(
    of key: some BytesConvertible,
    at revision: Int64
  ) async throws(ClientError) -> Origin? {
    try await origins(of: [(key.bytes, revision)])[0]
  }

  /// As `origin`, for any number of changes, in their order.
  public func origins(
    of changes: [(key: [UInt8], revision: Int64)]
  ) async throws(ClientError) -> [Origin?] {
    let origins: [Martletpb.ChangeOrigin] = try await UnprefixedHistory(scope).origins(
      of: changes.map { .init(key: scope.key($0.key), revision: $0.revision) },
      countMax: Self.changesPerCallMax,
      keyBytesMax: Self.keyBytesPerCallMax
    )
    return origins.map { wire -> Origin? in
      guard let time = WireValues.optionalDate(milliseconds: wire.time) else { return nil }
      return Origin(
        time: time,
        author: WireValues.optional(wire.author.text),
        isExpiry: wire.isExpiry
      )
    }
  }

  private func lookUp(
    _ milliseconds: Int64,
    isSerializable: Bool
  ) async throws(ClientError) -> Martletpb.RevisionAtResponse {
    let request = Martletpb.RevisionAtRequest(time: milliseconds, serializable: isSerializable)
    let response = try await scope.call("History/RevisionAt", .read) {
      attempt async throws(RPCError) in
      try await HistoryClient(attempt.client).revisionAt(request, options: attempt.options)
    }
    return response
  }
}

extension KeyValueStore {
  /// The times and authors of changes in a Martlet cluster. In a namespace, keys are relative to it.
  public var history: StoreHistory { StoreHistory(scope: kv.scope) }
}
