// The messages of this target's errors.

extension AuthError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .rootUserNotExist: "the root user does not exist"
    case .rootRoleNotExist: "the root user does not have the root role"
    case .userAlreadyExists: "the user already exists"
    case .userEmpty: "the user name is empty"
    case .userNotFound: "the user does not exist"
    case .roleAlreadyExists: "the role already exists"
    case .roleNotFound: "the role does not exist"
    case .roleEmpty: "the role name is empty"
    case .permissionNotGiven: "the request has no permission"
    case .permissionDenied: "permission denied"
    case .roleNotGranted: "the role is not granted to the user"
    case .permissionNotGranted: "the permission is not granted to the role"
    case .invalidManagement: "this change of users or roles is not allowed"
    case .oldRevision: "users or roles have changed since the request was authenticated"
    }
  }
}
