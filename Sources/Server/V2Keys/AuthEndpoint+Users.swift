import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// The fields of a request that changes a user.
struct UserChange: Decodable {
  var user: String?
  var password: String?
  var roles: [String]?
  var grant: [String]?
  var revoke: [String]?
}

extension AuthEndpoint {
  private static let pieceBytes: Int = 64 << 10

  /// Streams the list, because it repeats the permissions of a role for each of its users.
  func userList() -> HTTPResponse {
    let users: [V2User] = host.users
    guard !users.isEmpty else { return .json(["users": .null]) }
    let roles = Dictionary(allRoles.map { ($0.name, $0) }) { first, _ in first }
    let body: HTTPResponse.Body = .stream { writer in
      var piece: [UInt8] = Array(#"{"users":["#.utf8)
      for (index, listed) in users.enumerated() {
        if piece.count >= Self.pieceBytes { try await writer.write(exchange(&piece, with: [])) }
        if index > 0 { piece.append(UInt8(ascii: ",")) }
        piece += user(listed, finding: { roles[$0] }).text().utf8
      }
      try await writer.write(piece + "]}\n".utf8)
    }
    return HTTPResponse(status: 200, headers: [("content-type", "application/json")], body: body)
  }

  /// A user with the permissions of its roles.
  private func user(_ user: V2User, finding findRole: (String) -> V2Role?) -> JSONValue {
    let roles = user.roles.compactMap(findRole).map { role($0) }
    return ["user": .string(user.name), "roles": roles.isEmpty ? nil : .array(roles)]
  }

  func user(_ name: String, _ request: HTTPRequest) async throws(APIError) -> HTTPResponse {
    guard ["GET", "PUT", "DELETE"].contains(request.method) else {
      return .notAllowed("GET,PUT,DELETE")
    }
    request.noteSubject("target_user", [name])
    try await authorizer.requireRoot(request)
    switch request.method {
    case "GET":
      return .json(user(try existingUser(name), finding: { role(named: $0) }))
    case "DELETE":
      if name == "root", host.isAuthEnabled {
        throw APIError(403, "auth: Cannot delete root user while auth is enabled.")
      }
      guard host.user(named: name) != nil else {
        throw APIError(404, "auth: User \(name) does not exist")
      }
      try await change { client throws(RPCError) in
        _ = try await client.userDelete(.init(name: name))
      }
      return .empty(status: 200)
    default:
      return try await put(name, request)
    }
  }

  private func existingUser(_ name: String) throws(APIError) -> V2User {
    guard let user = host.user(named: name) else {
      throw APIError(404, "auth: User \(name) does not exist.")
    }
    return user
  }

  private func put(_ name: String, _ request: HTTPRequest) async throws(APIError) -> HTTPResponse {
    guard let wanted = try? JSONDocument.decode(UserChange.self, from: request.body) else {
      throw APIError(400, "Invalid JSON in request body.")
    }
    guard wanted.user == name else {
      throw APIError(400, "User JSON name does not match the name in the URL")
    }
    request.noteSubject("grant", (wanted.roles ?? []) + (wanted.grant ?? []))
    request.noteSubject("revoke", wanted.revoke)
    if wanted.password?.isEmpty == false {
      request.exchange?.request.addAttribute("sets_password", .flag(true))
    }
    let roles = wanted.roles ?? []
    let changeCount: Int = roles.count + (wanted.grant ?? []).count + (wanted.revoke ?? []).count
    try checkSize(ofChanges: changeCount, to: name)
    guard (wanted.grant ?? []).isEmpty, (wanted.revoke ?? []).isEmpty else {
      guard roles.isEmpty else {
        throw APIError(400, "User JSON contains both roles and grant/revoke")
      }
      return try await update(try existingUser(name), wanted)
    }
    if let old = host.user(named: name) {
      guard roles.isEmpty else { throw APIError(409, "auth: User \(name) already exists.") }
      return try await update(old, wanted)
    }
    try await make(name, wanted)
    let status = roles.isEmpty ? 201 : 200
    return .json(answer(try existingUser(name), isNew: true), status: status)
  }

  private func answer(_ user: V2User, isNew: Bool = false) -> JSONValue {
    [
      "user": .string(user.name),
      "roles": isNew && user.roles.isEmpty ? .null : .strings(user.roles),
    ]
  }

  private func make(_ name: String, _ wanted: UserChange) async throws(APIError) {
    guard let password = wanted.password, !password.isEmpty else {
      throw APIError(400, "auth: Cannot create user \(name) with an empty password")
    }
    let roles = wanted.roles ?? []
    for role in roles where self.role(named: role) == nil {
      throw APIError(404, "auth: Role \(role) does not exist.")
    }
    try await change { client throws(RPCError) in
      _ = try await client.userAdd(.init(name: name, password: password))
    }
    try await grant(Set(name == "root" ? roles + ["root"] : roles), to: name)
  }

  private func grant(_ roles: Set<String>, to user: String) async throws(APIError) {
    if roles.contains("root"), host.role(named: "root") == nil {
      try await change { client throws(RPCError) in
        _ = try await client.roleAdd(.init(name: "root"))
      }
    }
    try await change(each: roles.sorted()) { role, client throws(RPCError) in
      _ = try await client.userGrantRole(.init(user: user, role: role))
    }
  }

  private func update(_ old: V2User, _ wanted: UserChange) async throws(APIError) -> HTTPResponse {
    let name = old.name
    var roles = Set(old.roles)
    for role in wanted.grant ?? [] {
      guard roles.insert(role).inserted else {
        throw APIError(409, "auth: Granting duplicate role \(role) for user \(name)")
      }
      guard self.role(named: role) != nil else {
        throw APIError(404, "auth: Role \(role) does not exist.")
      }
    }
    for role in wanted.revoke ?? [] where roles.remove(role) == nil {
      throw APIError(409, "auth: Revoking ungranted role \(role) for user \(name)")
    }
    let password = wanted.password ?? ""
    guard !password.isEmpty || roles != Set(old.roles) else {
      throw APIError(
        400,
        "auth: User not updated. Use grant/revoke/password to update the user."
      )
    }
    if !password.isEmpty {
      try await change { client throws(RPCError) in
        _ = try await client.userChangePassword(.init(name: name, password: password))
      }
    }
    try await grant(roles.subtracting(old.roles), to: name)
    try await change(each: Set(old.roles).subtracting(roles).sorted()) {
      role,
      client throws(RPCError) in
      _ = try await client.userRevokeRole(.init(name: name, role: role))
    }
    return .json(answer(try existingUser(name)))
  }
}
