import MartletBase
import MartletInternalProto
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The metadata of every call between members, which names the caller and the member that is called,
/// and the checks that both sides make of it.
struct PeerMetadata: Sendable {
  let own: PeerConfiguration
  let to: MemberID

  /// For a call's `CallOptions`.
  var fields: [(name: String, value: String)] {
    [
      ("martlet-cluster", own.clusterID.description), ("martlet-from", own.memberID.description),
      ("martlet-to", to.description),
      ("martlet-protocol", String(PeerConfiguration.protocolVersion)),
      ("martlet-version", own.serverVersion), ("martlet-level", FeatureLevel.supported.description),
      ("martlet-instance", String(own.instance, radix: 16)), own.incarnations.field,
    ]
  }

  /// Advice for members of different clusters. The usual cause is a flag that was wrong at the first
  /// start.
  private static let foundingText =
    "The cluster ID is fixed at a member's first start, and later changes of "
    + "--initial-cluster-token and --initial-cluster do not affect it. A member that was started "
    + "with wrong values needs an empty --data-dir"

  private static let loopText =
    "The peer's URL leads back to the caller. Each machine needs an address of its own in --address "
    + "or --initial-advertise-peer-urls"

  /// Checks that a call comes from another member of the cluster and is meant for this one. Returns
  /// who calls; throws the status to refuse it with.
  static func caller(
    of call: ServerCall,
    _ own: PeerConfiguration,
    isRemoved: (MemberID) -> Bool
  ) throws(RPCStatus) -> MemberID {
    guard let version = call.header(named: "martlet-protocol"),
      let cluster = call.header(named: "martlet-cluster").flatMap({ UInt64($0, radix: 16) }),
      let from = call.header(named: "martlet-from").flatMap({ UInt64($0, radix: 16) }),
      let to = call.header(named: "martlet-to").flatMap({ UInt64($0, radix: 16) }), from != 0
    else {
      throw RPCStatus(.invalidArgument, "the caller is not a member: peer metadata is missing")
    }
    guard version == String(PeerConfiguration.protocolVersion) else {
      throw RPCStatus(
        .failedPrecondition,
        "peer protocol mismatch: this member uses version \(PeerConfiguration.protocolVersion)"
      )
    }
    guard cluster == own.clusterID.rawValue else {
      throw RPCStatus(
        .failedPrecondition,
        "\(StatusKind.otherCluster.text): this member belongs to cluster \(own.clusterID). \(foundingText)"
      )
    }
    let caller = MemberID(from)
    // First: a copy of the cluster may have removed the caller's ID, and must not tell the original so.
    try own.incarnations.check(IncarnationRegistry.table(of: call, from: caller))
    guard !isRemoved(caller) else { throw RPCStatus(.permissionDenied, .callerRemoved) }
    guard to == own.memberID.rawValue, caller != own.memberID else {
      let hint = caller == own.memberID ? ". \(loopText)" : ""
      throw RPCStatus(
        .failedPrecondition,
        "\(StatusKind.otherMember.text): this member is \(own.memberID)\(hint)"
      )
    }
    let level: UInt64 = call.header(named: "martlet-level").flatMap { UInt64($0) } ?? 0
    guard FeatureLevel(level) >= .minimum else {
      throw RPCStatus(.failedPrecondition, UpgradePath.oldPeer)
    }
    return caller
  }

  /// See `PeerConfiguration.instance`; 0 if the caller has not sent it.
  static func instance(of call: ServerCall) -> UInt64 {
    call.header(named: "martlet-instance").flatMap { UInt64($0, radix: 16) } ?? 0
  }

  /// The field with which the sender of a snapshot says how many bytes of its store's file are in use.
  static func field(storeBytes: UInt64) -> (name: String, value: String) {
    ("martlet-store-bytes", String(storeBytes))
  }

  /// The value of that field; nil if the caller has not sent it.
  static func storeBytes(of call: ServerCall) -> UInt64? {
    call.header(named: "martlet-store-bytes").flatMap { UInt64($0) }
  }

  /// Why the answering member is not the one that was called; nil when it is.
  func complaint(about greeting: Martletpb.PeerGreeting) -> String? {
    if greeting.protocolVersion != PeerConfiguration.protocolVersion {
      return "peer protocol mismatch: the peer uses version \(greeting.protocolVersion), "
        + "this member version \(PeerConfiguration.protocolVersion)"
    }
    if greeting.clusterID != own.clusterID.rawValue {
      return "cluster ID mismatch: the peer belongs to cluster \(ClusterID(greeting.clusterID)), "
        + "this member to \(own.clusterID). \(Self.foundingText)"
    }
    if greeting.memberID != to.rawValue {
      return "member ID mismatch: the peer is member \(MemberID(greeting.memberID))"
    }
    return nil
  }
}
