import MartletBase
package import MartletClient
package import MartletKeyTools
import MartletProto

/// Sends the steps of a plan to a cluster.
package struct PlanRunner: Sendable {
  /// A step has failed. The earlier stages are complete, and any of the other steps of its stage may be.
  package struct StepFailure: Error, CustomStringConvertible {
    package let step: Step
    package let cause: ClientError

    package var description: String { "\(step): \(cause)" }
  }

  private let connection: Connection
  private let passwords: [Name: String]
  private let checksMembers: Bool

  /// `checksMembers`: false stores a setting even if a member cannot use it.
  package init(_ connection: Connection, passwords: [Name: String], checksMembers: Bool) {
    self.connection = connection.withoutWaitingForRate
    self.passwords = passwords
    self.checksMembers = checksMembers
  }

  /// Throws `StepFailure`.
  package func run(_ plan: Plan) async throws {
    for stage in plan.stages {
      try await run(stage.filter { !$0.hashesPassword }, atOnce: ClusterReader.callsInFlightMax)
      try await run(stage.filter(\.hashesPassword), atOnce: ClusterReader.passwordsInFlightMax)
    }
  }

  private func run(_ steps: [Step], atOnce: Int) async throws {
    _ = try await Concurrency.map(steps, atOnce: atOnce) { step in
      do throws(ClientError) {
        try await send(step)
      } catch {
        if error.isRateLimitExceeded { throw error }
        guard step.isDone(despite: error.code) else { throw StepFailure(step: step, cause: error) }
      }
    }
  }

  private func send(_ step: Step) async throws(ClientError) {
    typealias API = Etcdserverpb
    switch step {
    case .addRole(let role):
      try await call("Auth/RoleAdd", API.AuthRoleAddRequest(name: role.text))
    case .deleteRole(let role):
      try await call("Auth/RoleDelete", API.AuthRoleDeleteRequest(role: role.text))
    case .permission(let role, let span, _, new: []):
      let request = API.AuthRoleRevokePermissionRequest(
        role: role.text,
        key: span.key,
        rangeEnd: span.end
      )
      try await call("Auth/RoleRevokePermission", request)
    case .permission(let role, let span, _, let new):
      let permission = Authpb.Permission(permType: new.kind, key: span.key, rangeEnd: span.end)
      let request = API.AuthRoleGrantPermissionRequest(name: role.text, perm: permission)
      try await call("Auth/RoleGrantPermission", request)
    case .addUser(let user, let hasPassword):
      var request = API.AuthUserAddRequest(name: user.text, password: passwords[user] ?? "")
      request.options = Authpb.UserAddOptions(noPassword: !hasPassword)
      try await call("Auth/UserAdd", request)
    case .deleteUser(let user):
      try await call("Auth/UserDelete", API.AuthUserDeleteRequest(name: user.text))
    case .setPassword(let user):
      guard let password = passwords[user] else { preconditionFailure("no password for \(user)") }
      let request = API.AuthUserChangePasswordRequest(name: user.text, password: password)
      try await call("Auth/UserChangePassword", request)
    case .grantRole(let role, let user):
      let request = API.AuthUserGrantRoleRequest(user: user.text, role: role.text)
      try await call("Auth/UserGrantRole", request)
    case .revokeRole(let role, let user):
      let request = API.AuthUserRevokeRoleRequest(name: user.text, role: role.text)
      try await call("Auth/UserRevokeRole", request)
    case .limit(let subject, _, let new):
      try await call("Limits/SetLimit", Martletpb.SetLimitRequest(limit: .init(subject, new)))
    case .setting(let name, _, let new):
      let request = Martletpb.SetSettingRequest(
        name: name,
        value: new ?? "",
        skipsChecks: !checksMembers
      )
      try await call("Settings/SetSetting", request)
    }
  }

  /// A step can be repeated like a read, so a change of the leader does not end the run. All responses begin with a header,
  /// which is the only field of a role's.
  private func call(_ method: StaticString, _ request: some Message) async throws(ClientError) {
    let _: Etcdserverpb.AuthRoleAddResponse = try await connection.call(
      method,
      request,
      isRead: true
    )
  }
}

extension Step {
  fileprivate var hashesPassword: Bool {
    switch self {
    case .addUser(_, hasPassword: true), .setPassword: true
    default: false
    }
  }

  /// Whether the error means that an earlier attempt, or another step of the stage, has had the effect.
  fileprivate func isDone(despite code: ClientError.Code) -> Bool {
    switch action {
    case .add: [.userExists, .roleExists].contains(code)
    case .change: false
    case .remove:
      [.userNotFound, .roleNotFound, .roleNotGranted, .permissionNotGranted].contains(code)
    }
  }
}
