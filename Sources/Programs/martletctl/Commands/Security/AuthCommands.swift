import MartletClient
import MartletKeyTools
import MartletProto

/// `auth ...`.
enum AuthCommands {
  static let all = [
    Command(
      path: ["auth", "enable"],
      usage: "",
      summary: "Enable authentication",
      run: enable
    ),
    Command(
      path: ["auth", "disable"],
      usage: "",
      summary: "Disable authentication",
      run: disable
    ),
    Command(
      path: ["auth", "status"],
      usage: "",
      summary: "Show whether authentication is enabled",
      formats: .withoutTable,
      run: status
    ),
  ]

  private static func checkNoArguments(_ invocation: Invocation) throws {
    guard invocation.arguments.isEmpty else {
      let name = invocation.command.name
      throw Failure.badArguments("\(name) command does not accept any arguments")
    }
  }

  private static func enable(_ invocation: Invocation) async throws {
    try checkNoArguments(invocation)
    try await invocation.withConnection { connection in
      do throws(ClientError) {
        try await connection.call(API.authEnable)
      } catch {
        guard error.code == .rootRoleMissing else { throw error }
        // The user root exists, but does not have the role root.
        try await makeRootRole(connection)
        try await connection.call(API.authEnable)
      }
      Streams.print("Authentication Enabled")
    }
  }

  private static func makeRootRole(_ connection: Connection) async throws(ClientError) {
    do throws(ClientError) {
      try await connection.call(API.roleAdd, .init(name: "root"))
    } catch {
      guard error.code == .roleExists else { throw error }
    }
    try await connection.call(API.userGrantRole, .init(user: "root", role: "root"))
  }

  private static func disable(_ invocation: Invocation) async throws {
    try checkNoArguments(invocation)
    try await invocation.call(API.authDisable)
    Streams.print("Authentication Disabled")
  }

  private static func status(_ invocation: Invocation) async throws {
    try checkNoArguments(invocation)
    let response = try await invocation.call(API.authStatus)
    invocation.printer.message(response) {
      $0.header(response.header)
      $0.add("Enabled", response.enabled)
      $0.add("AuthRevision", response.authRevision)
    } simple: {
      Streams.print("Authentication Status: \(response.enabled)")
      Streams.print("AuthRevision: \(response.authRevision)")
    }
  }
}
