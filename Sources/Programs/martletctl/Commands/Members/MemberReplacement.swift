import MartletBase
import MartletClient
import MartletFlags
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto

/// `member replace`: removes a dead member and prepares the cluster for its successor. Everything that can be checked
/// is checked before the removal.
struct MemberReplacement {
  private let invocation: Invocation
  private let connection: Connection
  private let roster: MemberRoster
  private let old: Martletpb.ListedMember
  /// The name of the successor.
  private let name: String

  /// How long a change is repeated. The strict reconfiguration check rejects it for five seconds after a member has
  /// connected.
  private static let patience = Duration.seconds(20)
  private static let pause = Duration.milliseconds(250)
  /// How long a member's client URL may take to respond. `--command-timeout` overrides it where there is no report.
  private static let probeTimeout = Duration.seconds(2)
  private static let urlsDoNotApply = Failure.badArguments(
    "--peer-urls does not apply to a cluster from `martlet init`; give `martlet join` the address"
  )

  static func run(_ invocation: Invocation) async throws {
    let text = try invocation.onlyArgument(or: "member name not provided")
    try await invocation.withConnection { connection in
      // This call needs no quorum, so its failure is about the connection or the user.
      _ = try await MemberRoster(connection)
      try await requireQuorum(connection)
      let roster = try await MemberRoster(connection)
      guard let old = try roster.member(text) else {
        try resume(text, roster, invocation)
        return NewMemberFlags(try? await connection.clusterReport(), isReadReplica: false)
          .printAdvice()
      }
      let name = old.isNamed(text) ? text : old.knownName
      try await Self(
        invocation: invocation,
        connection: connection,
        roster: roster,
        old: old,
        name: name
      ).run()
    }
  }

  private var role: MemberAddition.Role {
    old.isReadReplica ? .readReplica : old.member?.isLearner == true ? .learner : .voter
  }

  private func run() async throws {
    let urls = invocation.flags.list("peer-urls")
    let addition = try MemberAddition(
      name: name,
      peerURLs: urls.isEmpty ? old.peerURLs : urls,
      role: role
    )
    try checkIsFree(addition)
    let report = try await connection.clusterReport()
    guard report?.isManaged != true || urls.isEmpty else { throw Self.urlsDoNotApply }
    if !invocation.flags.bool("force"), await isAlive(report) {
      throw Failure(
        .error,
        "member \(GoText.quoted(name)) is running; stop it first, or use --force"
      )
    }
    let invitation = try await invite()
    guard invitation != nil || report?.isManaged != true else {
      throw Failure(
        .error,
        "this endpoint issues no invitations; connect to a member, not to a proxy"
      )
    }
    do {
      guard invitation == nil || urls.isEmpty else { throw Self.urlsDoNotApply }
      try await remove()
    } catch {
      if let invitation { await revoke(invitation) }
      throw error
    }
    let flags = NewMemberFlags(report, isReadReplica: old.isReadReplica)
    if let invitation { return print(invitation, flags) }
    try await add(addition)
    flags.printAdvice()
  }

  // MARK: Checks

  private static func requireQuorum(_ connection: Connection) async throws {
    do throws(ClientError) {
      // etcd 3.4 lists members without a quorum, so this reads a key.
      do throws(ClientError) {
        _ = try await connection.range(Etcdserverpb.RangeRequest(key: Array("health".utf8)))
      } catch {
        guard error.code == .permissionDenied else { throw error }
        try await connection.call(API.memberList, .init(linearizable: true))
      }
    } catch {
      guard error.isUnavailable else { throw error }
      throw Failure(
        .error,
        "the cluster has no quorum, so no member can be replaced. Start the members that are down. If "
          + "they are lost for good, stop a survivor and run `martletutl recover --data-dir DIR` there"
      )
    }
  }

  /// Throws unless the successor can have its name and its URLs.
  private func checkIsFree(_ addition: MemberAddition) throws(Failure) {
    let advice = "use `member remove` and `member add`"
    guard !name.isEmpty else {
      throw Failure(.error, "member \(old.hexID) has never started and has no name; \(advice)")
    }
    for other in roster.members where other.id != old.id {
      if other.isNamed(name) {
        throw Failure(
          .error,
          "member \(other.hexID) is also named \(GoText.quoted(name)); \(advice)"
        )
      }
      if let url = other.peerURLs.first(where: addition.peerURLs.contains) {
        throw Failure(.error, "the peer URL \(GoText.quoted(url)) belongs to member \(other.hexID)")
      }
    }
  }

  /// Whether the responding member reaches the old one, or this program does. etcd does not report on its peers.
  private func isAlive(_ report: Martletpb.ClusterReportResponse?) async -> Bool {
    if roster.header?.memberID == old.id { return true }
    if report?.members.first(where: { $0.listed?.id == old.id })?.isReachable == true {
      return true
    }
    let usesCommandTimeout = report == nil && invocation.flags.isSet("command-timeout")
    let timeout = usesCommandTimeout ? invocation.timeout : Self.probeTimeout
    for url in connection.client.usable(advertised: old.member?.clientURLs ?? []) {
      let status = try? await invocation.withConnection(to: [url]) {
        try await Connection(client: $0.client, timeout: timeout).call(API.status)
      }
      if status?.header?.memberID == old.id { return true }
    }
    return false
  }

  /// Nil if the cluster was started with etcd's flags.
  private func invite() async throws(ClientError) -> Martletpb.InviteResponse? {
    let request = Martletpb.InviteRequest(isReadReplica: old.isReadReplica)
    do throws(ClientError) {
      let response: Martletpb.InviteResponse =
        try await connection.call("Enrollment/Invite", request, isRead: true)
      return response
    } catch {
      guard error.isUnimplemented || error.isFailedPrecondition else { throw error }
      return nil
    }
  }

  // MARK: Changes

  /// If this fails too, the token stays listed until it expires, but it was never printed.
  private func revoke(_ invitation: Martletpb.InviteResponse) async {
    let request = Martletpb.RevokeRequest(tokenID: invitation.id)
    let _: Martletpb.RevokeResponse? =
      try? await connection.call("Credentials/Revoke", request, isRead: false)
  }

  private func remove() async throws {
    do {
      try await repeating {
        _ = try await connection.remove(old.id, through: invocation.endpoints())
      }
    } catch let error as ClientError where error.code == .memberNotFound {
      // An attempt that seemed to fail has succeeded.
    }
    Streams.warn("Removed member \(GoText.quoted(name)) (\(old.hexID)).")
  }

  private func add(_ addition: MemberAddition) async throws {
    var response = Etcdserverpb.MemberAddResponse()
    do {
      // A member that has not applied the removal yet finds the URLs taken. And the new ID is
      // derived from the URLs and the time in seconds, so it equals the removed one if that is less
      // than a second old.
      try await repeating(alsoOn: [.peerURLExists, .memberNotFound]) {
        do {
          response = try await addition.send(connection)
        } catch {
          // An attempt that seemed to fail may have succeeded.
          let added = try? await MemberRoster(connection).addition(at: addition.peerURLs)
          guard let added, added.member?.id != old.id else { throw error }
          response = added
        }
      }
    } catch {
      var failure = Failure(any: error)
      let urls = ShellText.value(addition.peerURLs.joined(separator: ","), or: "URLS")
      failure.detail =
        "to continue, run: martletctl member add \(ShellText.argument(name, or: "NAME")) --peer-urls=\(urls)\(role.flag)"
      throw failure
    }
    await addition.print(response, connection, invocation.printer)
    Streams.warn("Start the new member with these settings and an empty data directory.")
  }

  /// Repeats a change that cannot take effect twice, while the cluster is unavailable or reports one of `codes`.
  private func repeating(
    alsoOn codes: [ClientError.Code] = [],
    _ change: () async throws -> Void
  ) async throws {
    let deadline = ContinuousClock.now + Self.patience
    while true {
      do {
        return try await change()
      } catch let error as ClientError
        where (error.isUnavailable || codes.contains(error.code)) && .now < deadline
      {
        try await Task.sleep(for: Self.pause)
      }
    }
  }

  /// Prints the token alone on standard output, as `member invite` does.
  private func print(_ invitation: Martletpb.InviteResponse, _ flags: NewMemberFlags) {
    invocation.printer.message(invitation) { Streams.print(invitation.token) }
    Streams.warn(
      "On the new machine, with an empty data directory, run:\n"
        + "  martlet join --name \(ShellText.value(name, or: "NAME")) \(invitation.token)\(flags.arguments)"
    )
    flags.printRequirements()
  }

  /// Handles a name that no member has, which is also what an interrupted replacement leaves. If that has added the
  /// successor already, its peer URLs identify it.
  private static func resume(
    _ name: String,
    _ roster: MemberRoster,
    _ invocation: Invocation
  ) throws {
    let unnamed = roster.members.filter(\.knownName.isEmpty)
    if let response = roster.addition(at: invocation.flags.list("peer-urls")),
      let added = unnamed.first(where: { $0.id == response.member?.id })
    {
      Streams.warn("Member \(added.hexID) is added already, and has not started yet.")
      return invocation.printer.message(response) {
        MemberAddition.printSettings(name: name, id: added.id, roster.members)
      }
    }
    let advice = unnamed.map {
      "if the unstarted member \($0.hexID) is its successor, repeat this command with --peer-urls="
        + ShellText.value($0.peerURLs.joined(separator: ","), or: "URLS")
    }
    let otherwise = "if it is removed already, continue with `member invite` or `member add`"
    throw Failure(
      .error,
      roster.absence(of: name),
      detail: (advice + [otherwise]).joined(separator: "; ")
    )
  }
}

extension MemberRoster {
  /// The response to the addition of the unstarted member with these peer URLs; nil if there is none.
  fileprivate func addition(at urls: [String]) -> Etcdserverpb.MemberAddResponse? {
    members.first { !$0.isStarted && Set($0.peerURLs) == Set(urls) }.map {
      .init(header: header, member: $0.member, members: members.compactMap(\.member))
    }
  }
}
