import MartletApply
import MartletClient
import MartletFlags
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// `limit ...`.
enum LimitCommands {
  static let all = [
    Command(
      path: ["limit", "set"],
      usage: "(--prefix <prefix> | --user <name> | --role <name>) [options]",
      summary: "Limit the space of a prefix, or the load of a user or a role",
      flags: subjectFlags + [
        Flag("allow-empty", .bool, "", "Treat an empty prefix as all keys"),
        Flag(
          "bytes",
          .string,
          "",
          "Size of the prefix's keys and values, such as 1GiB; 0 is unlimited"
        ),
        Flag("keys", .integer, "0", "Number of keys with the prefix; 0 is unlimited"),
        Flag("rate", .integer, "0", "Requests per second on each member; 0 is unlimited"),
        Flag("watches", .integer, "0", "Open watches on each member; 0 is unlimited"),
        Flag(
          "read-rate",
          .string,
          "",
          "Bytes read per second on each member, such as 10MB; 0 is unlimited"
        ),
        Flag(
          "write-rate",
          .string,
          "",
          "Bytes written per second on each member, such as 1MB; 0 is unlimited"
        ),
        Flag("leases", .integer, "0", "Leases in the cluster; 0 is unlimited"),
      ],
      formats: .lists,
      rewrite: { SubjectUser.mark($0, unless: ["prefix", "role"]) },
      run: set
    ),
    Command(
      path: ["limit", "list"],
      usage: "",
      summary: "List the limits that concern you, with their use",
      formats: OutputFormat.Set(formats: [.simple, .json, .table]),
      run: list
    ),
    Command(
      path: ["limit", "remove"],
      usage: "(--prefix <prefix> | --user <name> | --role <name>)",
      summary: "Remove the limit of a prefix, a user or a role",
      flags: subjectFlags,
      formats: .lists,
      rewrite: { SubjectUser.mark($0, unless: ["prefix", "role"]) },
      run: remove
    ),
  ]

  private static let subjectFlags = [
    Flag("prefix", .string, "", "The prefix of the keys"),
    Flag("role", .string, "", "The role whose users share the limit"),
    Flag(
      SubjectUser.flag,
      .string,
      "",
      "The user to limit; also --user, after the command and without a colon"
    ),
  ]
  /// The value in a request that keeps the current one.
  private static let unchanged: Int64 = -1

  private static func set(_ invocation: Invocation) async throws {
    var limit = try subject(invocation)
    let flags = invocation.flags
    // An empty argument is usually a shell variable that is not set.
    if limit.subject == .prefix, limit.name.isEmpty, !flags.bool("allow-empty") {
      throw Failure.badArguments("the prefix is empty").adding("use --allow-empty for all keys")
    }
    let own: [LimitResource] = limit.subject.resources
    let given: [LimitResource] = LimitResource.allCases.filter { flags.isSet($0.rawValue) }
    if let other = given.first(where: { !own.contains($0) }) {
      let subjects: String = limit.subject == .prefix ? "--user or --role" : "--prefix"
      throw Failure.badArguments("--\(other.rawValue) requires \(subjects)")
    }
    guard !given.isEmpty else {
      let names: String = own.map { "--" + $0.rawValue }.joined(separator: " or ")
      throw Failure.badArguments("limit set needs \(names)")
    }
    for resource in own {
      limit[resource] = given.contains(resource) ? try value(of: resource, invocation) : unchanged
    }
    let response: Martletpb.SetLimitResponse = try await change(limit, invocation)
    let result: Martletpb.Limit = response.limit ?? limit
    guard invocation.format != .json else { return printJSON(.object(fields(result))) }
    let text: String = limited(result).map { "\($0.rawValue) \(self.text(result[$0], $0, result))" }
      .joined(separator: ", ")
    Streams.print("Limit of \(name(result, invocation)): \(text.isEmpty ? "none" : text)")
  }

  private static func value(of resource: LimitResource, _ invocation: Invocation) throws -> Int64 {
    let flag: String = resource.rawValue
    guard resource.isSize else {
      let count: Int64 = invocation.flags.integer(flag)
      guard count >= 0 else { throw Failure.badArguments("--\(flag) must not be negative") }
      return count
    }
    guard let bytes = ByteCount.parse(invocation.flags[flag]) else {
      throw Failure.badArguments("--\(flag) must be a size such as 1048576, 500MB or 1.5GiB")
    }
    return bytes
  }

  private static func remove(_ invocation: Invocation) async throws {
    let limit = try subject(invocation)
    guard try await change(limit, invocation).existed else {
      throw Failure(.error, "\(name(limit, invocation)) has no limit")
    }
    guard invocation.format != .json else { return printJSON(.object(fields(limit))) }
    Streams.print("Limit of \(name(limit, invocation)) removed")
  }

  private static func list(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("limit list command accepts no arguments")
    }
    let response: Martletpb.ListLimitsResponse = try await withLimits(invocation) {
      try await $0.call("Limits/ListLimits", Martletpb.ListLimitsRequest(), isRead: true)
    }
    defer { for member in response.missing { Streams.warn("Warning: \(member.warning)") } }
    guard invocation.format != .json else { return printJSON(.array(response.limits.map(json))) }
    var table = TextTable(headings: ["RESOURCE", "USED", "MAX", "USE", "REJECTED", "LIMIT"])
    for use in response.limits {
      let limit: Martletpb.Limit = use.limit ?? .init()
      // The rejections belong to the whole limit, so only its first row has them.
      for (row, resource) in limited(limit).enumerated() {
        table.rows.append([
          resource.rawValue, text(use[resource], resource, limit),
          text(limit[resource], resource, limit),
          "\(Int128(use[resource]) * 100 / Int128(limit[resource])) %",
          row == 0 ? "\(use.rejections)" : "", name(limit, invocation),
        ])
      }
      guard use.historyBytes > 0 else { continue }
      table.rows.append([
        "history", text(use.historyBytes, .bytes, limit), "", "", "", name(limit, invocation),
      ])
    }
    if invocation.format == .table { return Streams.print(table.text()) }
    let lines = table.rows.isEmpty ? ["No limits are set."] : LoadText.columns(table)
    Streams.print(lines.joined(separator: "\n"))
  }

  private static func subject(_ invocation: Invocation) throws -> Martletpb.Limit {
    let flags = invocation.flags
    let command = invocation.command.name
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("\(command) command accepts no arguments")
    }
    let choices: [(flag: String, subject: Martletpb.Limit.Subject)] = [
      ("prefix", .prefix), (SubjectUser.flag, .user), ("role", .role),
    ]
    let given = choices.filter { flags.isSet($0.flag) }
    guard given.count == 1 else {
      throw Failure.badArguments("\(command) needs one of --prefix, --user and --role")
    }
    return Martletpb.Limit(subject: given[0].subject, name: RawText.bytes(flags[given[0].flag]))
  }

  private static func change(
    _ limit: Martletpb.Limit,
    _ invocation: Invocation
  ) async throws -> Martletpb.SetLimitResponse {
    try await withLimits(invocation) { connection in
      if try await connection.needsUpgrade(for: limit) {
        throw Failure(
          .error,
          "limits of roles, read-rate, write-rate and leases require feature level 9; finish the upgrade to Martlet 0.8.0",
          detail: "`martletctl status` shows which members must be upgraded"
        )
      }
      return try await connection.call("Limits/SetLimit", Martletpb.SetLimitRequest(limit: limit))
    }
  }

  private static func withLimits<Value>(
    _ invocation: Invocation,
    _ body: (Connection) async throws -> Value
  ) async throws -> Value {
    try await invocation.withConnection { connection in
      do {
        return try await body(connection)
      } catch let error as ClientError where error.isUnimplemented {
        throw Failure(.error, "this server has no limits; they require Martlet")
      }
    }
  }
}

// Output.
extension LimitCommands {
  private static func limited(_ limit: Martletpb.Limit) -> [LimitResource] {
    limit.subject.resources.filter { limit[$0] > 0 }
  }

  private static func text(
    _ value: Int64,
    _ resource: LimitResource,
    _ limit: Martletpb.Limit
  ) -> String {
    let number: String = resource.isSize ? ByteCount.text(value, like: limit[resource]) : "\(value)"
    return resource.isPerSecond ? number + "/s" : number
  }

  private static func name(_ limit: Martletpb.Limit, _ invocation: Invocation) -> String {
    let text = String(decoding: invocation.printer.line(limit.name), as: UTF8.self)
    return "\(limit.subject.noun) " + (text.isEmpty ? "\"\"" : text)
  }

  private static func field(_ resource: LimitResource, _ value: Int64) -> JSONValue.Field {
    (resource.rawValue.replacing("-", with: "_"), .integer(value))
  }

  private static func fields(_ limit: Martletpb.Limit) -> [JSONValue.Field] {
    [
      (limit.subject.noun, .bytes(limit.name)),
      ("max", .object(limited(limit).map { field($0, limit[$0]) })),
    ]
  }

  private static func json(_ use: Martletpb.LimitUse) -> JSONValue {
    let limit: Martletpb.Limit = use.limit ?? .init()
    var all: [JSONValue.Field] = fields(limit)
    // Members count the bytes read only under a limit.
    let counted: [LimitResource] = limit.subject.resources.filter {
      $0 != .readRate || limit[$0] > 0
    }
    all.append(("used", .object(counted.map { field($0, use[$0]) })))
    if limit.bytes > 0 { all.append(("history_bytes", .integer(use.historyBytes))) }
    return .object(all + [("rejections", .integer(use.rejections))])
  }

  private static func printJSON(_ value: JSONValue) {
    Printer(format: .json, isText: true).json(value)
  }
}
