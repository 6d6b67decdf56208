import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletRPCServer
import MartletReplica
import MartletStorage

/// A read that cannot be answered at once, with a copy of its request: it waits until it is linearizable, or
/// for a thread of the reader pool.
enum ReadRequest: Sendable {
  case range(SharedBytes)
  /// A range that is answered in several messages.
  case rangeStream(SharedBytes)
  /// A txn that writes nothing.
  case txn(SharedBytes)
  case memberList
  /// With the times of the lease, which are nil if it does not exist.
  case leaseTimes(LeaseQuery, LeaseTimes?)
  /// With the user whose permissions select the leases; nil for all.
  case leaseList(UserAccess?)
  /// Answered by this closure, on the event loop.
  case onLoop(@Sendable (ServerCall) -> Void)

  /// How many bytes are counted for a request without a copy.
  private static let smallRequestBytes = 64

  /// How many bytes the request counts for where the memory of waiting requests is bounded.
  var byteCount: Int {
    switch self {
    case .range(let bytes), .rangeStream(let bytes), .txn(let bytes): bytes.count
    default: Self.smallRequestBytes
    }
  }

  /// Writes the whole response. Must not be called for ranges and txns, whose responses may be long and are
  /// made by `ReadAnswer`.
  func answer(from member: MemberContext, into reply: inout ByteWriter) {
    switch self {
    case .memberList:
      member.encodeMemberList(into: &reply)
    case .leaseTimes(let query, let times):
      member.encode(times, for: query, into: &reply)
    case .leaseList(let user):
      member.encodeLeaseList(for: user, into: &reply)
    case .range, .rangeStream, .txn, .onLoop:
      preconditionFailure("not a read for the pool: \(self)")
    }
  }

  /// About how much memory `answer` needs, if that follows the data. Too long for an event loop.
  func answerBytes(at member: MemberContext) -> Int {
    switch self {
    case .leaseTimes(let query, _) where query.withKeys: member.listedBytes(ofKeysOf: query.lease)
    case .leaseList: member.leases.count * MemberContext.listedItemBytes
    default: 0
    }
  }

  /// Whether a user whose permissions may have changed since the admission can still have the response.
  func isPermitted(to user: UserAccess) -> Bool {
    if user.isRoot { return true }
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    switch self {
    case .range(let bytes), .rangeStream(let bytes):
      return user.permits(Self.decode(bytes, in: arena) as Etcdserverpb.RangeRequest.View)
    case .txn(let bytes):
      return user.permitsReading(Self.decode(bytes, in: arena) as Etcdserverpb.TxnRequest.View)
    case .leaseTimes(let query, _):
      return !query.withKeys || query.access?.readsTheSameKeys(as: user) == true
    case .leaseList(let admitted):
      return admitted?.readsTheSameKeys(as: user) == true
    case .memberList, .onLoop:
      return true
    }
  }

  /// Decodes bytes that were decoded before, when the request came in.
  static func decode<View: MessageView>(_ bytes: SharedBytes, in arena: Arena) -> View {
    do {
      // The caller holds `bytes` for as long as the view is used.
      return try bytes.withUnsafeBytes { bytes throws(DecodeError) in
        try View(decoding: bytes, in: arena)
      }
    } catch {
      preconditionFailure("a request that decoded once does not again: \(error)")
    }
  }
}
