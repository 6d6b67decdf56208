import Glibc
import MartletFlags
import MartletKeyTools
import MartletProto

/// `put`, `del` and `compaction`.
enum KeyCommands {
  static let all = [
    Command(
      path: ["put"],
      usage: "[options] <key> <value> (<value> can also be given from stdin)",
      summary: "Set the value of a key",
      flags: putFlags,
      formats: .withoutTable,
      keyArguments: 0..<1,
      run: put
    ),
    Command(
      path: ["del"],
      usage: "[options] <key> [range_end]",
      summary: "Delete a key or a range of keys",
      flags: deleteFlags,
      formats: .withoutTable,
      keyArguments: 0..<2,
      run: delete
    ),
    Command(
      path: ["compaction"],
      aliases: ["compact"],
      usage: "[options] <revision>",
      summary: "Discard the history before a revision",
      flags: [
        Flag(
          "physical",
          .bool,
          "",
          "Wait until the compacted revisions are removed from the database"
        )
      ],
      run: compact
    ),
  ]

  static let putFlags = [
    Flag("ignore-lease", .bool, "", "Keep the key's current lease"),
    Flag("ignore-value", .bool, "", "Keep the key's current value"),
    Flag("lease", .string, "0", "Attach the key to the lease with this hexadecimal ID"),
    Flag("prev-kv", .bool, "", "Print the previous key-value pair"),
    Flag(
      "ttl",
      "Time to live of the key, in seconds or as a duration such as 1h30m or 7d"
    ),
  ]

  static let deleteFlags = [
    Flag("allow-empty", .bool, "", "Confirm that an empty key selects all keys"),
    Flag("from-key", .bool, "", "Select all keys greater than or equal to the given key"),
    Flag("prefix", .bool, "", "Select all keys with the given prefix"),
    Flag("prev-kv", .bool, "", "Print the deleted key-value pairs"),
    Flag("range", .bool, "", "Confirm that a second argument is the end of a range"),
  ]

  private static let rangePauseSeconds: UInt32 = 2

  static func put(_ invocation: Invocation) async throws {
    var request = try putRequest(invocation, mayReadInput: true)
    let ttl = try invocation.flags.isSet("ttl") ? seconds(invocation.flags["ttl"]) : nil
    if ttl != nil, request.lease != 0 || request.ignoreLease {
      throw Failure.badArguments("`--ttl` cannot be used with `--lease` or `--ignore-lease`")
    }
    try await invocation.withConnection { connection in
      try await connection.withNewLease(ttl: ttl) { lease in
        if let lease { request.lease = lease }
        invocation.printer.put(try await connection.call(API.put, request))
      }
    }
  }

  /// Reads the value of `--ttl`: a number of seconds, or a duration, which is rounded up to whole seconds.
  static func seconds(_ text: String) throws -> Int64 {
    let seconds: Int64?
    if let number = GoText.parseInteger(text, radix: 10).value {
      seconds = number
    } else {
      seconds = GoDuration.parse(text).map { Int64(($0 / .seconds(1)).rounded(.up)) }
    }
    guard let seconds, seconds > 0 else {
      throw Failure.badArguments(
        "bad TTL \(GoText.quoted(text)), expecting seconds or a duration such as 1h30m or 7d"
      )
    }
    return seconds
  }

  static func putRequest(
    _ invocation: Invocation,
    mayReadInput: Bool
  ) throws -> Etcdserverpb.PutRequest {
    let flags = invocation.flags
    let arguments = invocation.arguments
    let lease = GoText.parseInteger(flags["lease"], radix: 16)
    if let objection = lease.objection {
      throw Failure.badArguments("bad lease ID (\(objection)), expecting ID in Hex")
    }
    let ignoresValue = flags.bool("ignore-value")
    let needs = "put command needs 1 argument and input from stdin or 2 arguments"
    guard !arguments.isEmpty else { throw Failure.badArguments(needs) }
    var request = Etcdserverpb.PutRequest()
    request.key = invocation.bytes(0)
    if ignoresValue {
      guard arguments.count == 1 else {
        throw Failure.badArguments("put command needs only 1 argument when 'ignore-value' is set")
      }
    } else if arguments.count > 1 {
      try invocation.checkArguments(countMax: 2)
      request.value = invocation.bytes(1)
    } else {
      guard mayReadInput else { throw Failure.badArguments(needs) }
      request.value = try InputLines.all(bytesMax: KeyEntry.valueBytesMax)
      if request.value.isEmpty { throw Failure.badArguments(needs) }
    }
    request.lease = lease.value ?? 0
    request.prevKV = flags.bool("prev-kv")
    request.ignoreValue = ignoresValue
    request.ignoreLease = flags.bool("ignore-lease")
    return request
  }

  static func delete(_ invocation: Invocation) async throws {
    let request = try deleteRequest(invocation)
    let response = try await invocation.call(API.deleteRange, request)
    invocation.printer.delete(response)
  }

  static func deleteRequest(_ invocation: Invocation) throws -> Etcdserverpb.DeleteRangeRequest {
    guard !invocation.arguments.isEmpty, invocation.arguments.count <= 2 else {
      throw Failure.badArguments(
        "del command needs one argument as key and an optional argument as range_end"
      )
    }
    var request = Etcdserverpb.DeleteRangeRequest()
    (request.key, request.rangeEnd) = try KeyArguments.span(invocation, invocation.arguments)
    request.prevKV = invocation.flags.bool("prev-kv")
    // An empty argument is usually a shell variable that is not set. Scripts for etcdctl use it on purpose.
    if invocation.bytes(0).isEmpty, !request.key.isEmpty, !invocation.flags.bool("allow-empty"),
      ProcessArguments.programName != "etcdctl"
    {
      throw Failure.badArguments("the key is empty").adding("use --allow-empty to delete all keys")
    }
    if invocation.arguments.count == 2, !request.rangeEnd.isEmpty, !invocation.flags.bool("range") {
      try questionRange(from: invocation.arguments[0], to: invocation.arguments[1])
    }
    return request
  }

  /// A person who names two keys usually means those two. Scripts get the warning and the pause of etcdctl.
  private static func questionRange(from start: String, to end: String) throws(Failure) {
    let keys: String = "between \(GoText.quoted(start)) and \(GoText.quoted(end))"
    if Streams.isTerminal(STDIN_FILENO), Streams.isTerminal(STDOUT_FILENO) {
      var failure = Failure.badArguments("two arguments select all keys \(keys)")
      failure.detail = "add --range to delete that range, or delete each key with its own command"
      throw failure
    }
    Streams.warn(
      "Warning: Keys \(keys) will be deleted in \(rangePauseSeconds) seconds, unless you interrupt "
        + "the command. Add --range to avoid this delay."
    )
    sleep(rangePauseSeconds)
  }

  private static func compact(_ invocation: Invocation) async throws {
    let text = try invocation.onlyArgument(or: "compaction command needs 1 argument")
    let revision = GoText.parseInteger(text, radix: 10)
    if let objection = revision.objection { throw Failure(.error, objection) }
    var request = Etcdserverpb.CompactionRequest(revision: revision.value ?? 0)
    request.physical = invocation.flags.bool("physical")
    try await invocation.call(API.compact, request)
    invocation.printer.print("compacted revision \(request.revision)")
  }
}
