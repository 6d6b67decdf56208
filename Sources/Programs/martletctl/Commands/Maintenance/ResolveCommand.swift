import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `alarm resolve`.
enum ResolveCommand {
  static let all = [
    Command(
      path: ["alarm", "resolve"],
      usage: "--keep <member-id or name>",
      summary: "Resolve a CORRUPT alarm by choosing the member whose data is kept",
      flags: [
        Flag("keep", "Keep the data of this voting member, and repair the members that differ")
      ],
      formats: .basic,
      run: resolve
    )
  ]

  private static func resolve(_ invocation: Invocation) async throws {
    let text = invocation.flags["keep"]
    guard invocation.arguments.isEmpty, !text.isEmpty else {
      throw Failure.badArguments("alarm resolve command needs --keep, and accepts no arguments")
    }
    let (roster, advertised) = try await invocation.withConnection { connection in
      try checkHasOneHistory(try? await connection.clusterReport())
      let roster = try await MemberRoster(connection)
      let urls: [String] = roster.members.flatMap { $0.member?.clientURLs ?? [] }
      return (roster, connection.client.usable(advertised: urls))
    }
    guard let kept = try roster.member(text) else {
      throw Failure.badArguments(roster.absence(of: text))
    }
    guard kept.member?.isLearner == false else {
      throw Failure.badArguments("only the data of a voting member can be kept")
    }
    var seen: Set<String> = []
    let endpoints = (try await invocation.endpoints() + advertised).filter {
      seen.insert($0).inserted
    }
    let response: Martletpb.ResolveMismatchResponse =
      try await invocation.withConnection(to: endpoints) { connection in
        let endpoint = try await makeLeader(kept.id, among: endpoints, connection)
        // Comparing the stores takes as long as they are large, so there is a time limit only if one was given.
        do {
          return try await connection.client.call(
            "Mismatches/Resolve",
            Martletpb.ResolveMismatchRequest(keptID: kept.id),
            isRead: false,
            at: endpoint,
            deadline: invocation.flags.isSet("command-timeout") ? invocation.timeout : nil
          )
        } catch let error as ClientError where error.isUnimplemented {
          throw Failure(.error, "the member to keep must run Martlet")
        }
      }
    let names = roster.members.filter { response.replacedIDs.contains($0.id) }
      .map { $0.knownName.isEmpty ? $0.hexID : $0.knownName }
    let result =
      names.isEmpty
      ? "no running member differs from it"
      : "repairing from it: \(names.sorted().joined(separator: ", "))"
    invocation.printer.confirm(response, "Kept the data of \(text); \(result)")
  }

  /// A diverged member takes no part in comparisons, and would raise its alarm again.
  private static func checkHasOneHistory(_ report: Martletpb.ClusterReportResponse?) throws {
    guard report?.members.contains(where: { $0.report?.divergence != nil }) == true else { return }
    throw Failure(
      .error,
      "the members have committed different histories, which this command cannot resolve",
      detail: "`martletctl status` shows how to choose one"
    )
  }

  /// Transfers leadership to a member, and returns its endpoint.
  private static func makeLeader(
    _ id: UInt64,
    among endpoints: [String],
    _ connection: Connection
  ) async throws -> String {
    let own = try await connection.firstStatus(among: endpoints) { $0.header?.memberID == id }
    guard let own else { throw Failure(.error, "no endpoint belongs to the member to keep") }
    guard own.response.leader != id else { return own.endpoint }
    let leader = try await connection.firstStatus(among: endpoints) {
      $0.header?.memberID == $0.leader
    }
    guard let leader else { throw Failure(.error, "the cluster has no leader") }
    try await connection.call(API.moveLeader, .init(targetID: id), at: leader.endpoint)
    return own.endpoint
  }
}
