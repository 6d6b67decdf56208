import MartletAuth
import MartletBase
import MartletReplica

/// Limits the memory of users, roles and permissions. They are stored as one record, of which a flush holds several copies.
enum AccountBudget {
  static let refusalDetails: String =
    "users and roles fill their share of the member's memory; delete some, or add memory"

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
      state.memoryBytes + bytes <= memory.authStateBytesMax
    default:
      true
    }
  }
}
