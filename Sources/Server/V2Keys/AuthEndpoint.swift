import MartletBase
import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// Answers requests below `/v2/auth` from the users and roles of v3.
struct AuthEndpoint: Sendable {
  static let prefix = "/v2/auth"

  /// What a change costs in addition to the name of its user or role. With short names, a request may make about 4,000.
  private static let changeBytes: Int = 1 << 10
  private static let changesBytesMax: Int = 4 << 20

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
      case ("users", 1), ("roles", 1):
        guard request.method == "GET" else { return .notAllowed("GET") }
        try await authorizer.requireRoot(request)
        return parts[0] == "users" ? userList() : .json(["roles": .array(allRoles.map(self.role))])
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
      guard host.user(named: "root") != nil else {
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

  /// Throws unless the log entries for that many changes of a user or role are small together. Each one repeats the name.
  func checkSize(ofChanges count: Int, to name: String) throws(APIError) {
    guard count * (name.utf8.count + Self.changeBytes) <= Self.changesBytesMax else {
      throw APIError(400, "auth: Too many changes in one request.")
    }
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

  /// Makes one change for each item. They are in flight together, so they must not depend on each other.
  func change<Item: Sendable>(
    each items: [Item],
    _ body: @escaping @Sendable (Item, AuthClient) async throws(RPCError) -> Void
  ) async throws(APIError) {
    try await change { client throws(RPCError) in
      _ = try await Concurrency.map(items) { item async throws(RPCError) in
        try await body(item, client)
      }
    }
  }
}
