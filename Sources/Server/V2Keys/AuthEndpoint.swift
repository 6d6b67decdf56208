import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// Answers requests below `/v2/auth` from the users and roles of v3.
struct AuthEndpoint: Sendable {
  static let prefix = "/v2/auth"

  let host: any V2Host
  let calls: StoreCalls
  let authorizer: V2Authorizer

  func respond(to request: HTTPRequest, path: [UInt8]) async -> HTTPResponse {
    let text = String(decoding: path.dropFirst(Self.prefix.utf8.count), as: UTF8.self)
    let parts = text.split(separator: "/").map(String.init)
    do throws(APIError) {
      // The v2 API takes no user from a certificate.
      if host.protectsCredentials, !host.isAuthEnabled, request.method != "GET" {
        throw .unauthorized
      }
      switch (parts.first, parts.count) {
      case ("enable", 1): return try await enable(request)
      case ("users", 1):
        return try await list(request, "users") {
          let roles = rolesByName
          return host.users.map { user($0, roles) }
        }
      case ("roles", 1): return try await list(request, "roles") { allRoles.map(self.role) }
      case ("users", 2): return try await user(parts[1], request)
      case ("roles", 2): return try await role(parts[1], request)
      case ("users", _), ("roles", _): throw APIError(400, "Invalid path")
      default: return .notFound
      }
    } catch {
      return error.response
    }
  }

  private func enable(_ request: HTTPRequest) async throws(APIError) -> HTTPResponse {
    switch request.method {
    case "GET":
      return .json(["enabled": .bool(host.isAuthEnabled)])
    case "PUT":
      try await authorizer.requireRoot(request)
      if host.isAuthEnabled { throw APIError(409, "auth: already enabled") }
      guard host.users.contains(where: { $0.name == "root" }) else {
        throw APIError(409, "auth: No root user available, please create one")
      }
      if role(named: V2Authorizer.guest) == nil {
        try await make(
          RoleChange(role: V2Authorizer.guest, permissions: .init(given: .everything))
        )
      }
      try await change { client throws(RPCError) in
        _ = try await client.authEnable(.init())
      }
    case "DELETE":
      try await authorizer.requireRoot(request)
      guard host.isAuthEnabled else { throw APIError(409, "auth: already disabled") }
      try await change { client throws(RPCError) in
        _ = try await client.authDisable(.init())
      }
    default:
      return .notAllowed("GET,PUT,DELETE")
    }
    return .empty(status: 200)
  }

  private func list(
    _ request: HTTPRequest,
    _ name: String,
    _ values: () -> [JSONValue]
  ) async throws(APIError) -> HTTPResponse {
    guard request.method == "GET" else { return .notAllowed("GET") }
    try await authorizer.requireRoot(request)
    let values = values()
    return .json(.object([(name, values.isEmpty ? .null : .array(values))]))
  }

  /// Changes users or roles. An unexpected error is returned with its original message.
  func change(
    _ body: (AuthClient) async throws(RPCError) -> Void
  ) async throws(APIError) {
    do throws(RPCError) {
      try await body(AuthClient(calls.client))
    } catch {
      throw APIError(error.code == .unavailable ? 500 : 400, error.status.message)
    }
  }
}
