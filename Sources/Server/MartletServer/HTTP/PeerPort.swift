import Logging
import MartletBase
import MartletConfiguration
import MartletJSON
import MartletMember
import MartletMembership
import MartletPeer
import MartletRPCServer
import Synchronization

/// Serves plain HTTP on the peer addresses: /members, /version and /health. Members of etcd, which
/// ask for paths below /raft, get an error that explains why they find no cluster here.
struct PeerPort: HTTPHandler {
  let member: LocalMember
  let endpoints: OperatorEndpoints
  /// The members that the log has as still being etcd.
  private let etcdMembers = LogOnce<MemberID>()
  /// Those that were told of another version lately.
  private let toldMembers = LogOnce<MemberID>(memoryNanoseconds: 60_000_000_000)

  init(member: LocalMember, endpoints: OperatorEndpoints) {
    self.member = member
    self.endpoints = endpoints
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    switch request.path {
    case "/members":
      guard request.method == "GET" else {
        return HTTPResponse(status: 405, text: "Method Not Allowed\n")
      }
      var response = HTTPResponse(
        status: 200,
        text: Self.json(member.status.memberList),
        contentType: "application/json"
      )
      response.headers.append(("x-etcd-cluster-id", "\(member.clusterID)"))
      return response
    case "/version", "/health":
      return await endpoints.respond(to: request)
    case let path where path == "/raft" || path.hasPrefix("/raft/"):
      return refuseEtcd(request)
    case let path where ["/v2/", "/v3/", "/v3beta/"].contains(where: path.hasPrefix):
      return HTTPResponse(status: 404, text: "\(PeerConfiguration.wrongPortHint)\n")
    default:
      return .notFound
    }
  }

  /// Tells a member that is still etcd why it cannot take part, and logs it once for each.
  private func refuseEtcd(_ request: HTTPRequest) -> HTTPResponse {
    // Without the version, etcd does not read the response.
    func refusal(_ text: String) -> HTTPResponse {
      var response = HTTPResponse(status: 412, text: text)
      response.headers.append(("x-server-version", Version.etcdCompatible))
      return response
    }
    let reason = refusal(
      "this member is Martlet now, and etcd cannot be in a cluster with it: stop this etcd, too, and "
        + "start Martlet on its data directory\n"
    )
    guard let sender = request.headers.first(where: { $0.name == "x-server-from" })?.value,
      let id = UInt64(sender, radix: 16).map({ MemberID($0) }),
      let etcd = member.status.memberList[id]
    else { return reason }
    member.etcdCalls.withLock { $0[id] = .now }
    if etcdMembers.isNew(id) {
      member.logger.warning(
        "a member of this cluster is still etcd, and must be restarted as Martlet to participate",
        metadata: ["peer": "\(id)", "name": "\(etcd.name)", "address": "\(request.peer)"]
      )
    }
    // When etcd asks for a stream, it logs other texts only at the level `debug`. For this one it has a warning of its
    // own, each time.
    guard request.method == "GET", toldMembers.isNew(id) else { return reason }
    return refusal("incompatible version\n")
  }

  /// The members as etcd's peer port shows them.
  package static func json(_ table: MemberTable) -> String {
    let members = table.members.map { member -> JSONValue in
      [
        "id": .integer(member.id.rawValue), "peerURLs": .strings(member.peerURLs),
        "isLearner": member.isLearner ? .bool(true) : nil,
        "name": member.name.isEmpty ? nil : .string(member.name),
        "clientURLs": member.clientURLs.isEmpty ? nil : .strings(member.clientURLs),
      ]
    }
    return JSONValue.array(members).text(.log) + "\n"
  }
}
