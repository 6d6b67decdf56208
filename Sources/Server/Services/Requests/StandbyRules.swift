package import MartletRPC

/// The calls that a standby serves, and its errors for the others.
package enum StandbyRules {
  /// The services reject the linearizable reads and the transactions with writes among these.
  private static let methods: Set<String> = [
    "/etcdserverpb.KV/Range", "/etcdserverpb.KV/RangeStream", "/etcdserverpb.KV/Txn",
    "/etcdserverpb.Watch/Watch", "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/Status", "/etcdserverpb.Maintenance/Hash",
    "/etcdserverpb.Maintenance/HashKV", "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.Maintenance/Defragment", "/etcdserverpb.Auth/Authenticate",
    "/etcdserverpb.Auth/AuthStatus", "/martletpb.Integrity/Scrub", "/martletpb.Members/List",
    "/martletpb.Reports/ClusterReport", "/etcdserverpb.Lease/LeaseTimeToLive",
    "/etcdserverpb.Lease/LeaseLeases", "/martletpb.Limits/ListLimits", "/martletpb.Load/Top",
    "/martletpb.Load/Slow", "/martletpb.Permissions/Changes", "/martletpb.Settings/ListSettings",
    "/etcdserverpb.Auth/UserGet", "/etcdserverpb.Auth/UserList", "/etcdserverpb.Auth/RoleGet",
    "/etcdserverpb.Auth/RoleList",
  ]
  private static let services = ["/grpc.", "/martletpb.History/", "/martletpb.Standby/"]

  /// Nil if a standby serves the method.
  static func refusal(ofMethod path: String) -> RPCStatus? {
    guard !methods.contains(path), !services.contains(where: path.hasPrefix) else { return nil }
    return refusal(of: String(path.split(separator: "/").last ?? ""))
  }

  package static func refusal(of request: String) -> RPCStatus {
    RPCStatus(
      .failedPrecondition,
      "etcdserver: this member is a read-only standby and does not serve \(request); use the "
        + "primary, or run `martletctl standby promote`"
    )
  }

  // martletctl recognizes the beginnings of these two texts.

  static let unknownLease = RPCStatus(
    .failedPrecondition,
    "\(StatusKind.leaseAtStandby.text); it has ended, or its grant "
      + "has not arrived"
  )

  static let linearizableRead = RPCStatus(
    .failedPrecondition,
    "\(StatusKind.readAtStandby.text); request a "
      + "serializable read (--consistency=s), or use the primary"
  )
}
