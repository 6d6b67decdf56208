import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `user ...`.
enum UserCommands {
  static let all = [
    Command(
      path: ["user", "add"],
      usage: "<user name or user:password> [options]",
      summary: "Create a user",
      flags: [
        Flag(
          "interactive",
          .bool,
          "true",
          "Prompt for the password; if false, read it from standard input"
        ),
        Flag("new-user-password", .string, "", "Password of the new user"),
        Flag("no-password", .bool, "", "Create a user who authenticates only with a certificate"),
      ],
      formats: .basic,
      run: add
    ),
    CertificateCommand.command,
    Command(
      path: ["user", "delete"],
      usage: "<user name>",
      summary: "Delete a user",
      formats: .basic,
      run: delete
    ),
    Command(
      path: ["user", "get"],
      usage: "<user name> [options]",
      summary: "Show the roles of a user",
      flags: [Flag("detail", .bool, "", "Also show the permissions of each role")],
      formats: .basic,
      run: get
    ),
    Command(
      path: ["user", "list"],
      usage: "",
      summary: "List all users",
      formats: .basic,
      run: list
    ),
    Command(
      path: ["user", "passwd"],
      usage: "<user name> [options]",
      summary: "Change the password of a user",
      flags: [
        Flag(
          "interactive",
          .bool,
          "true",
          "Prompt for the password; if false, read it from standard input"
        )
      ],
      formats: .basic,
      run: PasswordCommand.run
    ),
    Command(
      path: ["user", "grant-role"],
      usage: "<user name> <role name>",
      summary: "Grant a role to a user",
      formats: .basic,
      run: grantRole
    ),
    Command(
      path: ["user", "revoke-role"],
      usage: "<user name> <role name>",
      summary: "Revoke a role from a user",
      formats: .basic,
      run: revokeRole
    ),
  ]

  static func name(_ invocation: Invocation) throws -> String {
    let command = invocation.command.name
    return try invocation.onlyArgument(or: "\(command) command requires user name as its argument")
  }

  private static func add(_ invocation: Invocation) async throws {
    let given = try name(invocation)
    let flags = invocation.flags
    var request = Etcdserverpb.AuthUserAddRequest(name: given)
    if flags.bool("no-password") {
      request.options = Authpb.UserAddOptions(noPassword: true)
    } else if !flags["new-user-password"].isEmpty {
      request.password = flags["new-user-password"]
    } else if let colon = given.firstIndex(of: ":") {
      request.name = String(given[..<colon])
      request.password = String(given[given.index(after: colon)...])
      guard !request.name.isEmpty else {
        throw Failure.badArguments("empty user name is not allowed")
      }
    } else {
      request.password = try PasswordPrompt.new(
        for: given,
        isInteractive: flags.bool("interactive")
      )
    }
    try RawText.requireUTF8(request.name, "user name")
    try RawText.requireUTF8(request.password, "password")
    let response = try await invocation.call(API.userAdd, request)
    invocation.printer.confirm(response, "User \(request.name) created")
    if request.password.isEmpty, request.options == nil { PasswordCommand.warnOfEmptyPassword() }
  }

  private static func delete(_ invocation: Invocation) async throws {
    let name = try name(invocation)
    let response = try await invocation.call(API.userDelete, .init(name: name))
    invocation.printer.confirm(response, "User \(name) deleted")
  }

  private static func get(_ invocation: Invocation) async throws {
    let name = try name(invocation)
    try await invocation.withConnection { connection in
      let response = try await connection.call(API.userGet, .init(name: name))
      let printer = invocation.printer
      guard invocation.flags.bool("detail") else {
        printer.message(response) {
          Streams.print(
            "User: \(name)\nRoles:\(response.roles.map { " \(Printer.name($0))" }.joined())"
          )
        }
        return
      }
      if printer.format == .simple { Streams.print("User: \(name)") }
      for (role, result) in zip(response.roles, try await connection.roles(response.roles)) {
        if printer.format == .simple { Streams.print("") }
        printer.role(role, try result.get())
      }
    }
  }

  private static func list(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("user list command requires no arguments")
    }
    let response = try await invocation.call(API.userList)
    invocation.printer.message(response) {
      for name in response.users { Streams.print(Printer.name(name)) }
    }
  }

  /// `command` is the name that etcdctl's error message has for the command.
  private static func userAndRole(
    _ invocation: Invocation,
    _ command: String
  ) throws -> (String, String) {
    guard invocation.arguments.count == 2 else {
      throw Failure.badArguments("\(command) requires user name and role name as its argument")
    }
    return (invocation.arguments[0], invocation.arguments[1])
  }

  private static func grantRole(_ invocation: Invocation) async throws {
    let (user, role) = try userAndRole(invocation, "user grant command")
    let response = try await invocation.call(API.userGrantRole, .init(user: user, role: role))
    invocation.printer.confirm(response, "Role \(role) is granted to user \(user)")
  }

  private static func revokeRole(_ invocation: Invocation) async throws {
    let (user, role) = try userAndRole(invocation, "user revoke-role")
    let response = try await invocation.call(API.userRevokeRole, .init(name: user, role: role))
    invocation.printer.confirm(response, "Role \(role) is revoked from user \(user)")
  }
}
