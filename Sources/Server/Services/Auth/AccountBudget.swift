import MartletAuth
import MartletBase
import MartletReplica

/// Limits the memory of users, roles and permissions. They are stored as one record, of which a flush holds several copies.
enum AccountBudget {
  static let refusalDetails: String =
    "users and roles fill their share of the member's memory; delete some, or add memory"

  /// The memory of a user, a role, a grant or a permission, beside its names and keys.
  private static let entryBytes: Int = 64
  /// A change of a password in a request of up to this many bytes is always admitted.
  private static let passwordChangeBytesMax: Int = 1024

  /// Whether a request of this many bytes may be proposed. One that cannot add to the state always may.
  static func admits(
    _ operation: ReplicatedOperation,
    bytes: Int,
    to state: AuthState,
    memory: MemoryPlan
  ) -> Bool {
    switch operation {
    case .authUserChangePassword where bytes <= passwordChangeBytesMax:
      true
    case .authUserAdd, .authUserChangePassword, .authUserGrantRole, .authRoleAdd,
      .authRoleGrantPermission:
      size(of: state) + bytes <= memory.authStateBytesMax
    default:
      true
    }
  }

  private static func size(of state: AuthState) -> Int {
    var bytes: Int = 0
    for user in state.users {
      bytes += entryBytes + user.name.count + user.passwordHash.count
      for role in user.roles { bytes += entryBytes + role.count }
    }
    for role in state.roles {
      bytes += entryBytes + role.name.count
      for grant in role.permissions { bytes += entryBytes + grant.key.count + grant.rangeEnd.count }
    }
    return bytes
  }
}
