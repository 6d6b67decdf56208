import MartletProto
package import MartletRPCServer

// The gRPC methods as interceptors see them: their kinds, and the fields that name their keys and subjects.
extension RequestMethod {
  /// A method that is not listed here is administrative, so the audit log records it.
  package static func describing(_ info: MethodInfo) -> RequestMethod {
    let name = String(info.path.dropFirst().split(separator: ".").last ?? "")
    let kind: RequestKind = info.path.hasPrefix("/grpc.") ? .read : kinds[name] ?? .administrative
    let response: MessageLayout? = responses[name]
    return RequestMethod(
      name: name,
      path: info.path,
      kind: kind,
      isLongLived: info.requestStreaming || info.responseStreaming || waiting.contains(name),
      describeRequest: describer(of: name),
      describeResponse: { message, request in
        KeyRequestScanner.revision(message, request)
        response?.describe(message, request)
      }
    )
  }

  /// These wait by design: for other contenders, or for members that do not respond.
  private static let waiting: Set<String> = [
    "Lock/Lock", "Election/Campaign", "Load/Top", "Load/Slow", "Limits/ListLimits",
    "Reports/ClusterReport", "Settings/SetSetting", "Settings/ListSettings",
    "Credentials/AuthorityStatus", "Credentials/Revoke",
    "Credentials/RetireAuthorities",
  ]

  private static let kinds: [String: RequestKind] = [
    "KV/Range": .read, "KV/RangeStream": .read, "KV/Put": .write, "KV/DeleteRange": .delete,
    "KV/Txn": .read, "Watch/Watch": .watch,
    "Lease/LeaseGrant": .write, "Lease/LeaseRevoke": .delete, "Lease/LeaseKeepAlive": .renewal,
    "Lease/LeaseTimeToLive": .read, "Lease/LeaseLeases": .read,
    "Lock/Lock": .write, "Lock/Unlock": .delete,
    "Election/Campaign": .write, "Election/Proclaim": .write, "Election/Resign": .delete,
    "Election/Leader": .read, "Election/Observe": .read,
    "Auth/Authenticate": .login,
    "History/RevisionAt": .read, "History/DescribeChanges": .read,
    // Clients and monitoring poll these.
    "Auth/AuthStatus": .read, "Cluster/MemberList": .read, "Members/List": .read,
    "Maintenance/Status": .read, "Reports/ClusterReport": .read, "Standby/StandbyStatus": .read,
    "Load/Top": .read, "Load/Slow": .read, "Limits/ListLimits": .read,
    "Settings/ListSettings": .read, "Settings/CheckSettings": .read,
    "Enrollment/Authority": .read, "Permissions/Changes": .read,
    "Credentials/AuthorityStatus": .read,
    "Credentials/ListCertificates": .read, "Credentials/ListTokens": .read,
  ]

  private static func describer(of name: String) -> Describer? {
    switch name {
    case "KV/Range", "KV/RangeStream": return { KeyRequestScanner.range($0, $1, .read) }
    case "KV/Put": return { KeyRequestScanner.put($0, $1) }
    case "KV/DeleteRange": return { KeyRequestScanner.range($0, $1, .delete) }
    case "KV/Txn": return { KeyRequestScanner.transaction($0, $1) }
    case "Watch/Watch": return { KeyRequestScanner.watch($0, $1) }
    case "History/DescribeChanges": return { describeChanges($0, $1) }
    case "Maintenance/Alarm": return { describeAlarm($0, $1) }
    default:
      guard let layout = requests[name] else { return nil }
      return { layout.describe($0, $1) }
    }
  }

  private static func describeChanges(_ message: UnsafeRawBufferPointer, _ request: ClientRequest) {
    var scanner = WireScanner(message)
    while let field = try? scanner.next() {
      guard field.number == 1, case .content(let change) = field.value else { continue }
      KeyRequestScanner.range(change, request, .read)
    }
  }

  /// Listing alarms is a read.
  private static func describeAlarm(_ message: UnsafeRawBufferPointer, _ request: ClientRequest) {
    alarm.describe(message, request)
    if (try? Etcdserverpb.AlarmRequest(decoding: message))?.action == .get { request.kind = .read }
  }

  private static let alarm: MessageLayout = [
    1: .choice("action", ["GET", "ACTIVATE", "DEACTIVATE"]), 2: .id("member"),
    3: .choice("alarm", ["NONE", "NOSPACE", "CORRUPT"]),
  ]

  private static let permission: MessageLayout = [
    1: .choice("permission", ["READ", "WRITE", "READWRITE"]), 2: .key(.read), 3: .rangeEnd,
  ]

  private static let limit: MessageLayout = [
    1: .choice("subject", ["PREFIX", "USER", "ROLE"]), 2: .text("name"), 3: .number("limit_bytes"),
    4: .number("limit_keys"), 5: .number("limit_rate"), 6: .number("limit_watches"),
    7: .number("limit_read_rate"), 8: .number("limit_write_rate"), 9: .number("limit_leases"),
  ]

  private static let requests: [String: MessageLayout] = [
    "KV/Compact": [1: .number("compact_revision")],
    "Mismatches/Resolve": [1: .id("member")],
    "Lease/LeaseGrant": [1: .number("ttl")],
    "Lease/LeaseRevoke": [1: .id("lease")],
    "Lease/LeaseKeepAlive": [1: .id("lease")],
    "Lease/LeaseTimeToLive": [1: .id("lease")],
    "Lock/Lock": [1: .queue(.put), 2: .id("lease")],
    "Lock/Unlock": [1: .key(.delete)],
    "Election/Campaign": [1: .queue(.put), 2: .id("lease")],
    "Election/Proclaim": [1: .message([2: .key(.put), 4: .id("lease")])],
    "Election/Resign": [1: .message([2: .key(.delete), 4: .id("lease")])],
    "Election/Leader": [1: .queue(.read)],
    "Election/Observe": [1: .queue(.read)],
    "Cluster/MemberAdd": [1: .texts("peer_urls"), 2: .flag("learner")],
    "Cluster/MemberRemove": [1: .id("member")],
    "Cluster/MemberUpdate": [1: .id("member"), 2: .texts("peer_urls")],
    "Cluster/MemberPromote": [1: .id("member")],
    "Members/AddReadReplica": [1: .text("name"), 2: .texts("peer_urls")],
    "Maintenance/MoveLeader": [1: .id("member")],
    "Maintenance/Downgrade": [
      1: .choice("action", ["VALIDATE", "ENABLE", "CANCEL"]), 2: .text("version"),
    ],
    "Auth/Authenticate": [1: .text("claimed_user")],
    "Auth/UserAdd": [1: .text("target_user")],
    "Auth/UserGet": [1: .text("target_user")],
    "Auth/UserDelete": [1: .text("target_user")],
    "Auth/UserChangePassword": [1: .text("target_user")],
    "Auth/UserGrantRole": [1: .text("target_user"), 2: .text("role")],
    "Auth/UserRevokeRole": [1: .text("target_user"), 2: .text("role")],
    "Passwords/CheckPassword": [1: .text("target_user")],
    "Auth/RoleAdd": [1: .text("role")],
    "Auth/RoleGet": [1: .text("role")],
    "Auth/RoleDelete": [1: .text("role")],
    "Auth/RoleGrantPermission": [1: .text("role"), 2: .message(permission)],
    "Auth/RoleRevokePermission": [1: .text("role"), 2: .key(.read), 3: .rangeEnd],
    "Enrollment/Join": [2: .text("name"), 3: .text("peer_urls")],
    "Enrollment/Invite": [1: .number("ttl"), 2: .flag("read_replica")],
    "Enrollment/IssueCertificate": [
      1: .text("target_user"), 3: .number("ttl"), 4: .flag("renewable"),
    ],
    "Enrollment/RenewCertificate": [2: .flag("force")],
    "Credentials/Revoke": [
      1: .text("serial"), 2: .text("target_user"), 4: .id("token_id"), 5: .flag("all_tokens"),
      6: .flag("dry_run"),
    ],
    "Credentials/RotateAuthorities": [1: .flag("urgent")],
    "Credentials/RetireAuthorities": [1: .flag("force")],
    "Limits/SetLimit": [1: .message(limit)],
    // The value is taken from the response: a rejected one may contain a secret.
    "Settings/SetSetting": [1: .text("setting")],
  ]

  private static let responses: [String: MessageLayout] = [
    "KV/DeleteRange": [2: .number("deleted")],
    "KV/Txn": [2: .flag("succeeded")],
    "Lease/LeaseGrant": [2: .id("lease")],
    "Cluster/MemberAdd": [2: .message([1: .id("member")])],
    "Members/AddReadReplica": [2: .message([1: .id("member")])],
    "Enrollment/Join": [2: .id("member")],
    "Settings/SetSetting": [2: .message([2: .text("value")]), 3: .text("previous_value")],
    "Enrollment/Invite": [4: .id("token_id")],
    "Enrollment/IssueCertificate": [5: .text("serial")],
    "Enrollment/RenewCertificate": [6: .text("serial")],
  ]
}
