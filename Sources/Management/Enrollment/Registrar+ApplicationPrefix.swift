import MartletAuth
import MartletBase
import MartletMember
import MartletProto
import MartletReplica

extension Registrar {
  /// Replaces the access to all keys, which an application's role gets without a prefix, with access to `prefix`. It leaves
  /// all other permissions as the administrator has made them. Repeat the call, because the proposal may be lost.
  package func restrict(role: String, to prefix: [UInt8]) {
    guard !prefix.isEmpty, let found = member.status.auth.current.role(AuthName(role.utf8)),
      let all = found.permissions.first(where: {
        $0.kind == .readWrite && $0.key == [0] && $0.rangeEnd == [0]
      })
    else { return }
    let permission = Authpb.Permission(
      permType: .readwrite,
      key: prefix,
      rangeEnd: RangeEnd.ofPrefix(prefix)
    )
    // In this order, so that the application never loses its own keys.
    member.proposeOwn([
      (
        .authRoleGrantPermission,
        Etcdserverpb.AuthRoleGrantPermissionRequest(name: role, perm: permission)
      ),
      (
        .authRoleRevokePermission,
        Etcdserverpb.AuthRoleRevokePermissionRequest(
          role: role,
          key: all.key,
          rangeEnd: all.rangeEnd
        )
      ),
    ])
  }
}
