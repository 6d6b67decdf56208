import MartletBase
import MartletClient
import MartletFlags
import MartletHealth
import MartletKeyTools
import MartletProto

/// `member ...`.
enum MemberCommands {
  static let all = [
    Command(
      path: ["member", "add"],
      usage: "<memberName> [options]",
      summary: "Add a member to the cluster",
      flags: [
        Flag("learner", .bool, "", "Add the member as a learner, which does not vote"),
        Flag("peer-urls", .list, "", "Peer URLs of the member, separated by commas"),
        Flag("read-replica", .bool, "", "Add a permanent non-voter that serves the whole API"),
      ],
      formats: .basic,
      run: add
    ),
    Command(
      path: ["member", "remove"],
      usage: "<memberID or name>",
      summary: "Remove a member from the cluster",
      formats: .basic,
      takesMember: true,
      run: remove
    ),
    Command(
      path: ["member", "update"],
      usage: "<memberID or name> [options]",
      summary: "Change the peer URLs of a member",
      flags: [Flag("peer-urls", .list, "", "Peer URLs of the member, separated by commas")],
      formats: .basic,
      takesMember: true,
      run: update
    ),
    Command(
      path: ["member", "promote"],
      usage: "<memberID or name>",
      summary: "Promote a learner to a voting member",
      formats: .basic,
      takesMember: true,
      run: promote
    ),
    Command(
      path: ["member", "replace"],
      usage: "<memberID or name> [options]",
      summary: "Remove a dead member and prepare for its successor",
      flags: [
        Flag("force", .bool, "", "Replace the member even if it is running"),
        Flag("peer-urls", .list, "", "Peer URLs of the successor, if they differ"),
      ],
      formats: .basic,
      takesMember: true,
      run: MemberReplacement.run
    ),
    Command(
      path: ["member", "list"],
      usage: "",
      summary: "List the members of the cluster",
      flags: [Consistency.flag],
      run: list
    ),
  ]

  /// Runs `body` with the ID of the member that the only argument names.
  private static func withMember(
    _ invocation: Invocation,
    _ body: (Connection, UInt64) async throws -> Void
  ) async throws {
    let text = try invocation.onlyArgument(or: noMember)
    try await invocation.withConnection { connection in
      let id = try await connection.memberID(of: text) {
        "bad member ID arg (\($0)), expecting ID in Hex"
      }
      do {
        try await body(connection, id)
      } catch let error as ClientError where error.code == .memberNotFound {
        let roster = try? await MemberRoster(connection)
        throw Failure(.error, error.goText, detail: roster?.absence(of: text))
      } catch let error as ClientError where error.code == .other && error.isFailedPrecondition {
        throw Failure(.error, error.message)
      }
    }
  }

  private static let noMember = "member ID is not provided"

  private static func peerURLs(_ invocation: Invocation) throws -> [String] {
    let urls = invocation.flags.list("peer-urls")
    guard !urls.isEmpty else { throw Failure.badArguments("member peer urls not provided") }
    return urls
  }

  static func sentence(
    _ id: UInt64,
    _ verb: String,
    _ header: Etcdserverpb.ResponseHeader?
  ) -> String {
    "Member \(padded(id)) \(verb) cluster \(padded(header?.clusterID ?? 0))"
  }

  /// Formats an ID with 16 characters, with spaces in front.
  private static func padded(_ id: UInt64) -> String {
    Columns.padded(String(id, radix: 16), to: 16, .right)
  }

  private static func add(_ invocation: Invocation) async throws {
    guard let name = invocation.arguments.first else {
      throw Failure.badArguments("member name not provided")
    }
    guard invocation.arguments.count == 1 else { throw Failure.badArguments("too many arguments") }
    let flags = invocation.flags
    let addition = try MemberAddition(
      name: name,
      peerURLs: peerURLs(invocation),
      role: flags.bool("read-replica") ? .readReplica : flags.bool("learner") ? .learner : .voter
    )
    try await invocation.withConnection { connection in
      let report = try await connection.clusterReport()
      guard report?.isManaged != true else {
        throw Failure(
          .error,
          "a member of a cluster from `martlet init` needs its certificates: use `member invite`"
        )
      }
      let response = try await addition.send(connection)
      await addition.print(response, connection, invocation.printer)
      NewMemberFlags(report, isReadReplica: addition.role == .readReplica).printAdvice()
    }
  }

  private static func remove(_ invocation: Invocation) async throws {
    try await withMember(invocation) { connection, id in
      let response = try await connection.remove(id, through: invocation.endpoints())
      invocation.printer.confirm(response, sentence(id, "removed from", response.header))
    }
  }

  private static func update(_ invocation: Invocation) async throws {
    _ = try invocation.onlyArgument(or: noMember)
    let urls = try peerURLs(invocation)
    try await withMember(invocation) { connection, id in
      let response = try await connection.call(API.memberUpdate, .init(id: id, peerURLs: urls))
      invocation.printer.confirm(response, sentence(id, "updated in", response.header))
    }
  }

  private static func promote(_ invocation: Invocation) async throws {
    try await withMember(invocation) { connection, id in
      let response = try await connection.call(API.memberPromote, .init(id: id))
      invocation.printer.confirm(response, sentence(id, "promoted in", response.header))
    }
  }

  private static func list(_ invocation: Invocation) async throws {
    let isSerializable: Bool = try Consistency.isSerializable(invocation.flags)
    try await invocation.withConnection { connection in
      let response = try await connection.call(API.memberList, .init(linearizable: !isSerializable))
      invocation.printer.members(
        response,
        await MemberRoster.extending(response.members, connection)
      )
    }
  }
}
