import MartletFlags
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
      ],
      formats: .basic,
      run: add
    ),
    Command(
      path: ["member", "remove"],
      usage: "<memberID>",
      summary: "Remove a member from the cluster",
      formats: .basic,
      run: remove
    ),
    Command(
      path: ["member", "update"],
      usage: "<memberID> [options]",
      summary: "Change the peer URLs of a member",
      flags: [Flag("peer-urls", .list, "", "Peer URLs of the member, separated by commas")],
      formats: .basic,
      run: update
    ),
    Command(
      path: ["member", "promote"],
      usage: "<memberID>",
      summary: "Promote a learner to a voting member",
      formats: .basic,
      run: promote
    ),
    Command(
      path: ["member", "list"],
      usage: "",
      summary: "List the members of the cluster",
      run: list
    ),
  ]

  private static func id(_ invocation: Invocation) throws -> UInt64 {
    let text = try invocation.onlyArgument(or: "member ID is not provided")
    let parsed = GoText.parseUnsigned(text, radix: 16)
    if let objection = parsed.objection {
      throw Failure.badArguments("bad member ID arg (\(objection)), expecting ID in Hex")
    }
    return parsed.value ?? 0
  }

  private static func peerURLs(_ invocation: Invocation) throws -> [String] {
    let urls = invocation.flags.list("peer-urls")
    guard !urls.isEmpty else { throw Failure.badArguments("member peer urls not provided") }
    return urls
  }

  private static func sentence(
    _ id: UInt64,
    _ verb: String,
    _ header: Etcdserverpb.ResponseHeader?
  ) -> String {
    "Member \(padded(id)) \(verb) cluster \(padded(header?.clusterID ?? 0))"
  }

  /// Formats an ID with 16 characters, with spaces in front.
  private static func padded(_ id: UInt64) -> String {
    let digits = String(id, radix: 16)
    return String(repeating: " ", count: 16 - digits.count) + digits
  }

  private static func add(_ invocation: Invocation) async throws {
    guard let name = invocation.arguments.first else {
      throw Failure.badArguments("member name not provided")
    }
    guard invocation.arguments.count == 1 else { throw Failure.badArguments("too many arguments") }
    var request = Etcdserverpb.MemberAddRequest()
    request.peerURLs = try peerURLs(invocation)
    request.isLearner = invocation.flags.bool("learner")
    for url in request.peerURLs {
      let schemes = ["http://", "https://", "unix://", "unixs://"]
      guard schemes.contains(where: { url.hasPrefix($0) }) else {
        throw Failure(.error, "URL scheme must be http, https, unix, or unixs: \(url)")
      }
    }
    let response = try await invocation.call(API.memberAdd, request)
    invocation.printer.message(response) {
      let member = response.member ?? Etcdserverpb.Member()
      let cluster = response.members.flatMap { other in
        other.peerURLs.map { "\(other.id == member.id ? name : other.name)=\($0)" }
      }
      Streams.print(sentence(member.id, "added to", response.header) + "\n")
      Streams.print("ETCD_NAME=\(GoText.quoted(name))")
      Streams.print("ETCD_INITIAL_CLUSTER=\(GoText.quoted(cluster.joined(separator: ",")))")
      let urls = member.peerURLs.joined(separator: ",")
      Streams.print("ETCD_INITIAL_ADVERTISE_PEER_URLS=\(GoText.quoted(urls))")
      Streams.print("ETCD_INITIAL_CLUSTER_STATE=\"existing\"")
    }
  }

  private static func remove(_ invocation: Invocation) async throws {
    let id = try id(invocation)
    let response = try await invocation.call(API.memberRemove, .init(id: id))
    invocation.printer.confirm(response, sentence(id, "removed from", response.header))
  }

  private static func update(_ invocation: Invocation) async throws {
    let id = try id(invocation)
    let urls = try peerURLs(invocation)
    let response = try await invocation.call(API.memberUpdate, .init(id: id, peerURLs: urls))
    invocation.printer.confirm(response, sentence(id, "updated in", response.header))
  }

  private static func promote(_ invocation: Invocation) async throws {
    let id = try id(invocation)
    let response = try await invocation.call(API.memberPromote, .init(id: id))
    invocation.printer.confirm(response, sentence(id, "promoted in", response.header))
  }

  private static func list(_ invocation: Invocation) async throws {
    invocation.printer.members(try await invocation.call(API.memberList, .init(linearizable: true)))
  }
}
