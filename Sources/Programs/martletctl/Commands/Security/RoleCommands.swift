import MartletBase
import MartletFlags
import MartletKeyTools
import MartletProto

/// `role ...`.
enum RoleCommands {
  private static let spanFlags = [
    Flag("from-key", .bool, "", "Select all keys greater than or equal to the given key"),
    Flag("prefix", .bool, "", "Select all keys with the given prefix"),
  ]

  static let all = [
    Command(
      path: ["role", "add"],
      usage: "<role name>",
      summary: "Create a role",
      formats: .withoutTable,
      run: add
    ),
    Command(
      path: ["role", "delete"],
      usage: "<role name>",
      summary: "Delete a role",
      formats: .withoutTable,
      run: delete
    ),
    Command(
      path: ["role", "get"],
      usage: "<role name>",
      summary: "Show the permissions of a role",
      formats: .withoutTable,
      run: get
    ),
    Command(
      path: ["role", "list"],
      usage: "",
      summary: "List all roles",
      formats: .withoutTable,
      run: list
    ),
    Command(
      path: ["role", "grant-permission"],
      usage: "[options] <role name> <permission type> <key> [endkey]",
      summary: "Grant a role read, write or readwrite permission on keys",
      flags: spanFlags,
      formats: .withoutTable,
      keyArguments: 2..<4,
      run: grantPermission
    ),
    Command(
      path: ["role", "revoke-permission"],
      usage: "<role name> <key> [endkey]",
      summary: "Revoke a permission from a role",
      flags: spanFlags,
      formats: .withoutTable,
      keyArguments: 1..<3,
      run: revokePermission
    ),
  ]

  private static func name(_ invocation: Invocation) throws -> String {
    let command = invocation.command.name
    return try invocation.onlyArgument(or: "\(command) command requires role name as its argument")
  }

  private static func add(_ invocation: Invocation) async throws {
    let name = try name(invocation)
    try RawText.requireUTF8(name, "role name")
    let response = try await invocation.call(API.roleAdd, .init(name: name))
    invocation.printer.confirm(response, "Role \(name) created", header: response.header)
  }

  private static func delete(_ invocation: Invocation) async throws {
    let name = try name(invocation)
    let response = try await invocation.call(API.roleDelete, .init(role: name))
    invocation.printer.confirm(response, "Role \(name) deleted", header: response.header)
  }

  private static func get(_ invocation: Invocation) async throws {
    let name = try name(invocation)
    invocation.printer.role(name, try await invocation.withConnection { try await $0.role(name) })
  }

  private static func list(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("role list command requires no arguments")
    }
    let response = try await invocation.call(API.roleList)
    invocation.printer.message(response) {
      $0.header(response.header)
      $0.addRoles(response.roles)
    } simple: {
      for name in response.roles { Streams.print(Printer.name(name)) }
    }
  }

  /// The range of keys that the arguments and flags describe.
  private static func span(
    _ invocation: Invocation,
    _ arguments: ArraySlice<String>
  ) throws -> (key: [UInt8], end: [UInt8]) {
    let isPrefix = invocation.flags.bool("prefix")
    let isOpen = invocation.flags.bool("from-key")
    if isPrefix && isOpen {
      throw Failure.badArguments("--from-key and --prefix flags are mutually exclusive")
    }
    let key = RawText.bytes(arguments.first ?? "")
    if arguments.count > 1 {
      if isPrefix {
        throw Failure.badArguments("unexpected endkey argument with --prefix flag")
      }
      if isOpen {
        throw Failure.badArguments("unexpected endkey argument with --from-key flag")
      }
      return (key.isEmpty ? [0] : key, RawText.bytes(arguments[arguments.startIndex + 1]))
    }
    if key.isEmpty { return ([0], isPrefix || isOpen ? [0] : []) }
    return (key, isPrefix ? RangeEnd.ofPrefix(key) : isOpen ? [0] : [])
  }

  private static func grantPermission(_ invocation: Invocation) async throws {
    let arguments = invocation.arguments
    guard arguments.count >= 3 else {
      throw Failure.badArguments(
        "role grant command requires role name, permission type, and key [endkey] as its argument"
      )
    }
    var permission = Authpb.Permission()
    switch arguments[1].uppercased() {
    case "READ": permission.permType = .read
    case "WRITE": permission.permType = .write
    case "READWRITE": permission.permType = .readwrite
    default: throw Failure.badArguments("invalid permission type: \(arguments[1])")
    }
    try invocation.checkArguments(countMax: 4)
    (permission.key, permission.rangeEnd) = try span(invocation, arguments[2...])
    let request = Etcdserverpb.AuthRoleGrantPermissionRequest(name: arguments[0], perm: permission)
    let response = try await invocation.call(API.roleGrantPermission, request)
    invocation.printer.confirm(response, "Role \(request.name) updated", header: response.header)
    if arguments[2].isEmpty, permission.rangeEnd == [0] {
      Streams.warnOnTerminal("Warning: the key is empty, so the permission covers all keys")
    }
  }

  private static func revokePermission(_ invocation: Invocation) async throws {
    let arguments = invocation.arguments
    guard arguments.count >= 2 else {
      throw Failure.badArguments(
        "role revoke-permission command requires role name and key [endkey] as its argument"
      )
    }
    try invocation.checkArguments(countMax: 3)
    var request = Etcdserverpb.AuthRoleRevokePermissionRequest(role: arguments[0])
    (request.key, request.rangeEnd) = try span(invocation, arguments[1...])
    let response = try await invocation.call(API.roleRevokePermission, request)
    let keys =
      switch request.rangeEnd {
      case []: "key \(arguments[1])"
      case [0]: "range [\(arguments[1]), <open ended>"
      default: "range [\(arguments[1]), \(RawText.text(request.rangeEnd)))"
      }
    let text = "Permission of \(keys) is revoked from role \(request.role)"
    invocation.printer.confirm(response, text, header: response.header)
  }
}
