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
      usage: "(--prefix <prefix> | --user <name>) [options]",
      summary: "Limit the space of a prefix, or the requests and watches of a user",
      flags: subjectFlags + [
        Flag("allow-empty", .bool, "", "Treat an empty prefix as all keys"),
        Flag(
          "bytes",
          .string,
          "",
          "Size of the prefix's keys and values, such as 1GiB; 0 is unlimited"
        ),
        Flag("keys", .integer, "0", "Number of keys with the prefix; 0 is unlimited"),
        Flag(
          "rate",
          .integer,
          "0",
          "The user's requests per second on each member; 0 is unlimited"
        ),
        Flag("watches", .integer, "0", "The user's open watches on each member; 0 is unlimited"),
      ],
      formats: .lists,
      rewrite: { SubjectUser.mark($0, unless: ["prefix"]) },
      run: set
    ),
    Command(
      path: ["limit", "list"],
      usage: "",
      summary: "List all limits with their use",
      formats: OutputFormat.Set(formats: [.simple, .json, .table]),
      run: list
    ),
    Command(
      path: ["limit", "remove"],
      usage: "(--prefix <prefix> | --user <name>)",
      summary: "Remove the limit of a prefix or a user",
      flags: subjectFlags,
      formats: .lists,
      rewrite: { SubjectUser.mark($0, unless: ["prefix"]) },
      run: remove
    ),
  ]

  private static let subjectFlags = [
    Flag("prefix", .string, "", "The prefix of the keys"),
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
    let (own, other) =
      limit.subject == .prefix
      ? (["bytes", "keys"], ["rate", "watches"]) : (["rate", "watches"], ["bytes", "keys"])
    if let name = other.first(where: flags.isSet) {
      throw Failure.badArguments(
        "--\(name) requires --\(limit.subject == .prefix ? "user" : "prefix")"
      )
    }
    guard own.contains(where: flags.isSet) else {
      throw Failure.badArguments("limit set needs --\(own[0]) or --\(own[1])")
    }
    func count(_ name: String) throws -> Int64 {
      guard flags.integer(name) >= 0 else {
        throw Failure.badArguments("--\(name) must not be negative")
      }
      return flags.isSet(name) ? flags.integer(name) : unchanged
    }
    limit.keys = try count("keys")
    limit.rate = try count("rate")
    limit.watches = try count("watches")
    guard let bytes = flags.isSet("bytes") ? ByteCount.parse(flags["bytes"]) : unchanged else {
      throw Failure.badArguments("--bytes must be a size such as 1048576, 500MB or 1.5GiB")
    }
    limit.bytes = bytes
    let result = try await change(limit, invocation).limit ?? limit
    guard invocation.format != .json else { return printJSON(.object(fields(result))) }
    let values = resources(Martletpb.LimitUse(limit: result)).filter { $0.max > 0 }
    let text = values.map { "\($0.name) \($0.text($0.max))" }.joined(separator: ", ")
    Streams.print("Limit of \(name(result, invocation)): \(text.isEmpty ? "none" : text)")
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
    let response: Martletpb.ListLimitsResponse =
      try await call("Limits/ListLimits", Martletpb.ListLimitsRequest(), isRead: true, invocation)
    defer { for member in response.missing { Streams.warn("Warning: \(member.warning)") } }
    guard invocation.format != .json else { return printJSON(.array(response.limits.map(json))) }
    var table = TextTable(headings: ["RESOURCE", "USED", "MAX", "USE", "REJECTED", "LIMIT"])
    for use in response.limits {
      // The rejections belong to the whole limit, so only its first row has them.
      for (row, resource) in resources(use).filter({ $0.max > 0 }).enumerated() {
        table.rows.append([
          resource.name, resource.text(resource.used), resource.text(resource.max),
          "\(Int128(resource.used) * 100 / Int128(resource.max)) %",
          row == 0 ? "\(use.rejections)" : "", name(use.limit ?? .init(), invocation),
        ])
      }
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
    guard flags.isSet("prefix") != flags.isSet(SubjectUser.flag) else {
      throw Failure.badArguments("\(command) needs either --prefix or --user")
    }
    return flags.isSet("prefix")
      ? Martletpb.Limit(subject: .prefix, name: RawText.bytes(flags["prefix"]))
      : Martletpb.Limit(subject: .user, name: RawText.bytes(flags[SubjectUser.flag]))
  }

  private static func change(
    _ limit: Martletpb.Limit,
    _ invocation: Invocation
  ) async throws -> Martletpb.SetLimitResponse {
    try await call(
      "Limits/SetLimit",
      Martletpb.SetLimitRequest(limit: limit),
      isRead: false,
      invocation
    )
  }

  private static func call<Response: Message>(
    _ method: StaticString,
    _ request: some Message,
    isRead: Bool,
    _ invocation: Invocation
  ) async throws -> Response {
    try await invocation.withConnection { connection in
      do throws(ClientError) {
        return try await connection.call(method, request, isRead: isRead)
      } catch {
        guard error.isUnimplemented else { throw error }
        throw Failure(.error, "this server has no limits; they require Martlet")
      }
    }
  }
}

// Output.
extension LimitCommands {
  private struct Resource {
    let name: String
    let used: Int64
    let max: Int64

    func text(_ value: Int64) -> String {
      name == "bytes" ? ByteCount.text(value) : name == "rate" ? "\(value)/s" : "\(value)"
    }
  }

  private static func resources(_ use: Martletpb.LimitUse) -> [Resource] {
    let limit = use.limit ?? .init()
    return limit.subject == .user
      ? [
        Resource(name: "rate", used: use.rate, max: limit.rate),
        Resource(name: "watches", used: use.watches, max: limit.watches),
      ]
      : [
        Resource(name: "bytes", used: use.bytes, max: limit.bytes),
        Resource(name: "keys", used: use.keys, max: limit.keys),
      ]
  }

  private static func name(_ limit: Martletpb.Limit, _ invocation: Invocation) -> String {
    let text = String(decoding: invocation.printer.line(limit.name), as: UTF8.self)
    return (limit.subject == .user ? "user " : "prefix ") + (text.isEmpty ? "\"\"" : text)
  }

  private static func fields(_ limit: Martletpb.Limit) -> [JSONValue.Field] {
    let values = resources(Martletpb.LimitUse(limit: limit)).filter { $0.max > 0 }
    return [
      (limit.subject == .user ? "user" : "prefix", .bytes(limit.name)),
      ("max", .object(values.map { ($0.name, .integer($0.max)) })),
    ]
  }

  private static func json(_ use: Martletpb.LimitUse) -> JSONValue {
    let used = JSONValue.object(resources(use).map { ($0.name, .integer($0.used)) })
    return .object(
      fields(use.limit ?? .init()) + [("used", used), ("rejections", .integer(use.rejections))]
    )
  }

  private static func printJSON(_ value: JSONValue) {
    Printer(format: .json, isText: true).json(value)
  }
}
