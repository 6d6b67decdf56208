import MartletBase
import MartletClient
import MartletKeyTools
import MartletProto

/// The addition of a member that is started with etcd's flags.
struct MemberAddition {
  enum Role {
    case voter, learner, readReplica

    /// The flag of `member add`, with a space before it.
    var flag: String {
      switch self {
      case .voter: ""
      case .learner: " --learner"
      case .readReplica: " --read-replica"
      }
    }
  }

  let name: String
  let peerURLs: [String]
  let role: Role

  init(name: String, peerURLs: [String], role: Role) throws(Failure) {
    for url in peerURLs {
      let schemes = ["http://", "https://", "unix://", "unixs://"]
      guard schemes.contains(where: { url.hasPrefix($0) }) else {
        throw Failure(
          .error,
          "URL scheme must be http, https, unix, or unixs: \(URLCredentials.masked(url))"
        )
      }
    }
    self.name = name
    self.peerURLs = peerURLs
    self.role = role
  }

  func send(_ connection: Connection) async throws -> Etcdserverpb.MemberAddResponse {
    guard role == .readReplica else {
      return try await connection.call(
        API.memberAdd,
        .init(peerURLs: peerURLs, isLearner: role == .learner)
      )
    }
    let request = Martletpb.AddReadReplicaRequest(name: name, peerURLs: peerURLs)
    do throws(ClientError) {
      return try await connection.call("Members/AddReadReplica", request)
    } catch {
      guard error.isUnimplemented else { throw error }
      throw Failure(.error, "this server has no read replicas; they require Martlet")
    }
  }

  /// Prints the response with the settings for the new member's first start.
  func print(
    _ response: Etcdserverpb.MemberAddResponse,
    _ connection: Connection,
    _ printer: Printer
  ) async {
    let id = response.member?.id ?? 0
    let members = await MemberRoster.extending(response.members, connection)
    printer.message(response) {
      let verb: String = response.member?.isLearner == true ? "added as learner to" : "added to"
      Streams.print(MemberCommands.sentence(id, verb, response.header) + "\n")
      Self.printSettings(name: name, id: id, members)
    }
  }

  /// Prints the settings with which the member `id` joins. They need not name other read replicas.
  static func printSettings(name: String, id: UInt64, _ members: [Martletpb.ListedMember]) {
    let name: String = isUsable(name) ? name : String(id, radix: 16)
    let cluster = members.filter { $0.id == id || !$0.isReadReplica }.flatMap { other in
      // The flag needs a name for each member, but only the URLs are compared.
      let known = isUsable(other.knownName) ? other.knownName : other.hexID
      return other.peerURLs.map { "\(other.id == id ? name : known)=\($0)" }
    }
    let urls = members.filter { $0.id == id }.flatMap(\.peerURLs).joined(separator: ",")
    Streams.print(ShellText.assignment("ETCD_NAME", name))
    Streams.print(ShellText.assignment("ETCD_INITIAL_CLUSTER", cluster.joined(separator: ",")))
    Streams.print(ShellText.assignment("ETCD_INITIAL_ADVERTISE_PEER_URLS", urls))
    Streams.print(ShellText.assignment("ETCD_INITIAL_CLUSTER_STATE", "existing"))
  }

  /// Whether a name can be printed as a part of `--initial-cluster`. A member's ID stands in for any other.
  private static func isUsable(_ name: String) -> Bool {
    !name.isEmpty && ShellText.isPrintable(name) && !name.utf8.contains { ",=".utf8.contains($0) }
  }
}
