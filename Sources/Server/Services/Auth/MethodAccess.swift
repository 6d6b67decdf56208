import MartletRPC
import MartletRPCServer

/// The authorization that a method requires when authentication is enabled. This is checked before
/// the service gets the call. The services check everything else, above all the permissions for
/// keys.
enum MethodAccess {
  /// Any client may call the method.
  case anybody
  /// Any authenticated user may call the method.
  case user
  /// The caller must be a user. This is for calls about users and roles, which fail with
  /// `.userNotFound` when there is no user of the caller's name.
  case account
  /// A call needs a user with the role root.
  case root

  /// The requirement of a method. Methods that are not in the table require root.
  init(_ method: MethodInfo) {
    if Self.openPrefixes.contains(where: { method.path.hasPrefix($0) }) {
      self = .anybody
      return
    }
    self = Self.table[method.path] ?? .root
  }

  /// Whether a managed cluster requires root for the method even while authentication is off: enrollment issues
  /// credentials that outlive that period, a user who could change users or roles could become root, and a setting
  /// could divert the backup.
  static func protectsCredentials(_ method: MethodInfo) -> Bool {
    let services = [
      "/martletpb.Enrollment/", "/martletpb.Credentials/", "/etcdserverpb.Auth/",
      "/martletpb.Passwords/", "/martletpb.Settings/",
    ]
    return MethodAccess(method) == .root && !method.path.hasSuffix("List")
      && services.contains { method.path.hasPrefix($0) }
  }

  static let rootCertificateRequired = RPCStatus(
    .permissionDenied,
    "etcdserver: permission denied: while authentication is disabled, this call requires the "
      + "certificate of a user with the root role, and no token; "
      + "`martlet admin-config` issues such a certificate"
  )

  /// Services that any client may call. Those for locks and elections call other services with the
  /// caller's token, and the call is rejected there: as in etcd, clients get the text of that error
  /// without its code.
  private static let openPrefixes = [
    "/grpc.health.", "/grpc.reflection.", "/v3lockpb.Lock/", "/v3electionpb.Election/",
  ]

  private static let table: [String: MethodAccess] = [
    "/etcdserverpb.KV/Range": .user,
    "/etcdserverpb.KV/RangeStream": .user,
    "/etcdserverpb.KV/Put": .user,
    "/etcdserverpb.KV/DeleteRange": .user,
    "/etcdserverpb.KV/Txn": .user,
    // Permissions are checked for each watch in the stream, which is also where a refusal is sent.
    "/etcdserverpb.Watch/Watch": .anybody,
    "/etcdserverpb.Lease/LeaseGrant": .user,
    "/etcdserverpb.Lease/LeaseRevoke": .user,
    "/etcdserverpb.Lease/LeaseKeepAlive": .user,
    "/etcdserverpb.Lease/LeaseTimeToLive": .user,
    "/etcdserverpb.Lease/LeaseLeases": .user,
    "/etcdserverpb.Cluster/MemberList": .user,
    "/etcdserverpb.Maintenance/Status": .user,
    // Any user may list alarms. Raising or clearing one requires root, which is checked when it is
    // applied.
    "/etcdserverpb.Maintenance/Alarm": .user,
    "/etcdserverpb.Auth/Authenticate": .anybody,
    "/etcdserverpb.Auth/AuthStatus": .anybody,
    // Users may ask about themselves and their own roles. For others they need root.
    "/etcdserverpb.Auth/UserGet": .account,
    "/etcdserverpb.Auth/RoleGet": .account,
    "/martletpb.History/RevisionAt": .user,
    "/martletpb.History/DescribeChanges": .user,
    // Users other than root get only the limits that concern them.
    "/martletpb.Limits/ListLimits": .user,
    "/martletpb.Members/List": .user,
    // It reveals no more than AuthStatus.
    "/martletpb.Permissions/Changes": .anybody,
    "/martletpb.Reports/ClusterReport": .user,
    "/martletpb.Enrollment/Authority": .anybody,
    "/martletpb.Enrollment/RenewCertificate": .user,
    // The token in the request authorizes the call.
    "/martletpb.Enrollment/Join": .anybody,
  ]
}
