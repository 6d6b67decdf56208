import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// Answers requests below `/v2/members`, and `/v2/machines`.
struct MembersEndpoint: Sendable {
  static let prefix = "/v2/members"
  static let machines = "/v2/machines"

  let host: any V2Host
  let calls: StoreCalls
  let authorizer: V2Authorizer

  func respondWithMachines(to request: HTTPRequest) -> HTTPResponse {
    guard ["GET", "HEAD"].contains(request.method) else { return .notAllowed("GET,HEAD") }
    let urls = host.members.flatMap(\.clientURLs).sorted()
    return HTTPResponse(status: 200, text: urls.joined(separator: ", "))
  }

  func respond(to request: HTTPRequest, path: [UInt8]) async -> HTTPResponse {
    guard ["GET", "POST", "DELETE", "PUT"].contains(request.method) else {
      return .notAllowed("GET,POST,DELETE,PUT")
    }
    var name = String(decoding: path.dropFirst(Self.prefix.utf8.count), as: UTF8.self)
    if name.hasPrefix("/") { name.removeFirst() }
    do throws(APIError) {
      if request.method == "GET" { return try show(name) }
      if !name.isEmpty { request.noteSubject("member", [name]) }
      try await authorizer.requireRoot(request)
      if request.method == "POST" { return try await add(try urls(in: request)) }
      guard !name.isEmpty else { return .notAllowed(nil) }
      guard let id = UInt64(name, radix: 16) else { throw missing(name) }
      if request.method == "PUT" {
        try await update(id, try urls(in: request))
      } else {
        try await remove(id)
      }
      return HTTPResponse(status: 204, headers: [], body: .bytes([]))
    } catch {
      return error.response
    }
  }

  private func show(_ name: String) throws(APIError) -> HTTPResponse {
    switch name {
    case "":
      return .json(["members": .array(host.members.map(json))])
    case "leader":
      guard let leader = host.members.first(where: { $0.id == host.leaderID }) else {
        throw APIError(503, "During election")
      }
      return .json(json(leader))
    default:
      throw APIError(404, "Not found")
    }
  }

  private func json(_ member: V2Member) -> JSONValue {
    [
      "id": .string(String(member.id, radix: 16)), "name": .string(member.name),
      "peerURLs": .strings(member.peerURLs), "clientURLs": .strings(member.clientURLs),
    ]
  }

  private func missing(_ id: String) -> APIError { APIError(404, "No such member: \(id)") }

  private struct Change: Decodable {
    let peerURLs: [String]?
  }

  private func urls(in request: HTTPRequest) throws(APIError) -> [String] {
    let type = (request.header("content-type") ?? "").prefix { $0 != ";" }
    guard type.lowercased() == "application/json" else {
      throw APIError(415, "Bad Content-Type \(type), accept application/json")
    }
    guard let change = try? JSONDocument.decode(Change.self, from: request.body) else {
      throw APIError(400, "the body must be a JSON object with an array peerURLs")
    }
    guard let urls = change.peerURLs, !urls.isEmpty else {
      throw APIError(400, "no valid URLs given")
    }
    request.noteSubject("peer_urls", urls)
    let schemes = ["http://", "https://", "unix://", "unixs://"]
    for url in urls where !schemes.contains(where: { url.hasPrefix($0) }) {
      throw APIError(400, "URL scheme must be http, https, unix, or unixs: \(url)")
    }
    return urls
  }

  private func add(_ urls: [String]) async throws(APIError) -> HTTPResponse {
    let answer = try await change(nil) { client throws(RPCError) in
      try await client.memberAdd(.init(peerURLs: urls))
    }
    guard let member = answer.member else { throw .inside }
    let shown = V2Member(id: member.id, name: "", peerURLs: member.peerURLs, clientURLs: [])
    return .json(json(shown), status: 201)
  }

  private func update(_ id: UInt64, _ urls: [String]) async throws(APIError) {
    _ = try await change(id) { client throws(RPCError) in
      try await client.memberUpdate(.init(id: id, peerURLs: urls))
    }
  }

  private func remove(_ id: UInt64) async throws(APIError) {
    _ = try await change(id) { client throws(RPCError) in
      try await client.memberRemove(.init(id: id))
    }
  }

  private func change<Answer>(
    _ id: UInt64?,
    _ body: (ClusterClient) async throws(RPCError) -> Answer
  ) async throws(APIError) -> Answer {
    do throws(RPCError) {
      return try await body(ClusterClient(calls.client))
    } catch {
      if error.code == .notFound, let id {
        let name = String(id, radix: 16)
        throw host.isRemoved(id)
          ? APIError(410, "Member permanently removed: \(name)") : missing(name)
      }
      if error.status.kind == .peerURLExists {
        throw APIError(409, "membership: peerURL exists")
      }
      if error.status.kind == .memberExists {
        throw APIError(409, "membership: ID exists")
      }
      throw APIError(error.code == .invalidArgument ? 400 : 500, error.status.message)
    }
  }
}
