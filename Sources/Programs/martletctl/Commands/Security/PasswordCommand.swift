import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletRPC

/// `user passwd`. For a user who was created without a password, etcd's call succeeds and changes nothing.
enum PasswordCommand {
  static func run(_ invocation: Invocation) async throws {
    let user = try UserCommands.name(invocation)
    let isInteractive = invocation.flags.bool("interactive")
    let password = try PasswordPrompt.new(for: user, isInteractive: isInteractive)
    try RawText.requireUTF8(password, "password")
    let response = try await invocation.withConnection { connection in
      let isChecked = await isCheckedByServer(connection)
      let response = try await change(user, to: password, connection)
      // Only a login reveals that nothing has changed. It is the last resort, because audit logs attribute it to the user.
      if !isChecked, await lacksPassword(user, password, connection) { throw refusal(user) }
      return response
    }
    invocation.printer.confirm(response, "Password updated")
    if password.isEmpty { warnOfEmptyPassword() }
  }

  static func warnOfEmptyPassword() {
    Streams.warnOnTerminal("Warning: the password is empty, so the user cannot log in with it")
  }

  /// Whether the server honors `martlet-require-password`. etcd and its proxy do not, and have no reports either.
  private static func isCheckedByServer(_ connection: Connection) async -> Bool {
    let request = Martletpb.ClusterReportRequest()
    let report: Martletpb.ClusterReportResponse? =
      try? await connection.call("Reports/ClusterReport", request, isRead: true)
    return report != nil
  }

  private static func change(
    _ user: String,
    to password: String,
    _ connection: Connection
  ) async throws -> Etcdserverpb.AuthUserChangePasswordResponse {
    do throws(ClientError) {
      return try await connection.client.call(
        "Auth/UserChangePassword",
        Etcdserverpb.AuthUserChangePasswordRequest(name: user, password: password),
        isRead: false,
        deadline: connection.timeout,
        metadata: [("martlet-require-password", "true")]
      )
    } catch {
      guard error.kind == .userWithoutPassword else { throw error }
      throw refusal(user)
    }
  }

  private static func lacksPassword(
    _ user: String,
    _ password: String,
    _ connection: Connection
  ) async -> Bool {
    let request = Etcdserverpb.AuthenticateRequest(name: user, password: password)
    do throws(ClientError) {
      let _: Etcdserverpb.AuthenticateResponse =
        try await connection.call("Auth/Authenticate", request, isRead: true)
      return false
    } catch {
      return error.kind == .loginWithoutPassword
    }
  }

  private static func refusal(_ user: String) -> Failure {
    Failure(
      .error,
      "the password was not set: user \(Printer.name(user)) was created without a password, and "
        + "authenticates only with a certificate",
      detail: "for a login with a password, add another user and grant it the same roles"
    )
  }
}
