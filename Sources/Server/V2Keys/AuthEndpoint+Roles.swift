import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// The fields of a request that changes a role.
struct RoleChange: Decodable {
  struct Permissions: Decodable {
    private enum CodingKeys: String, CodingKey {
      case given = "kv"
    }

    let given: Patterns?
    /// A missing `kv` has no patterns, as in Go's decoder.
    var kv: Patterns { given ?? Patterns() }
  }

  struct Patterns: Decodable {
    var read: [String]?
    var write: [String]?

    static let everything = Patterns(read: ["/*"], write: ["/*"])
    var count: Int { (read ?? []).count + (write ?? []).count }
    var isEmpty: Bool { count == 0 }
    /// For the audit log.
    var texts: [String] { (read ?? []).map { "read:\($0)" } + (write ?? []).map { "write:\($0)" } }
  }

  var role: String?
  var permissions: Permissions?
  var grant: Permissions?
  var revoke: Permissions?
}

extension AuthEndpoint {
  /// The patterns that a role may read and write.
  struct RoleRights {
    var reads: Set<String> = []
    var writes: Set<String> = []
  }

  func role(named name: String) -> V2Role? {
    name == "root" ? V2Role(name: name, permissions: []) : host.role(named: name)
  }

  /// Root is always among them.
  var allRoles: [V2Role] {
    let others = host.roles.filter { $0.name != "root" }
    return (others + [V2Role(name: "root", permissions: [])]).sorted {
      $0.name.utf8.lexicographicallyPrecedes($1.name.utf8)
    }
  }

  func role(_ role: V2Role) -> JSONValue {
    let rights = rights(of: role)
    func list(_ patterns: Set<String>) -> JSONValue {
      patterns.isEmpty ? .null : .strings(patterns.sorted())
    }
    let kv: JSONValue = ["read": list(rights.reads), "write": list(rights.writes)]
    return ["role": .string(role.name), "permissions": ["kv": kv]]
  }

  private func rights(of role: V2Role) -> RoleRights {
    guard role.name != "root" else { return RoleRights(reads: ["/*"], writes: ["/*"]) }
    var rights = RoleRights()
    for permission in role.permissions {
      guard let pattern = PathPattern(permission, in: calls.layout) else { continue }
      if permission.reads { rights.reads.insert(pattern.text) }
      if permission.writes { rights.writes.insert(pattern.text) }
    }
    return rights
  }

  func role(_ name: String, _ request: HTTPRequest) async throws(APIError) -> HTTPResponse {
    guard ["GET", "PUT", "DELETE"].contains(request.method) else {
      return .notAllowed("GET,PUT,DELETE")
    }
    request.noteSubject("role", [name])
    try await authorizer.requireRoot(request)
    if request.method == "GET" { return .json(role(try existingRole(name))) }
    if request.method == "DELETE" {
      try checkIsNotRoot(name)
      guard role(named: name) != nil else {
        throw APIError(404, "auth: Role \(name) doesn't exist.")
      }
      try await change { client throws(RPCError) in
        _ = try await client.roleDelete(.init(role: name))
      }
      return .empty(status: 200)
    }
    guard let wanted = try? JSONDocument.decode(RoleChange.self, from: request.body) else {
      throw APIError(400, "Invalid JSON in request body.")
    }
    guard wanted.role == name else {
      throw APIError(400, "Role JSON name does not match the name in the URL")
    }
    request.noteSubject(
      "grant",
      (wanted.permissions?.kv.texts ?? []) + (wanted.grant?.kv.texts ?? [])
    )
    request.noteSubject("revoke", wanted.revoke?.kv.texts)
    let changeCount: Int = [wanted.permissions, wanted.grant, wanted.revoke].reduce(0) {
      $0 + ($1?.kv.count ?? 0)
    }
    try checkSize(ofChanges: changeCount, to: name)
    if wanted.grant?.kv.isEmpty != false, wanted.revoke?.kv.isEmpty != false {
      try checkIsNotRoot(name)
      guard role(named: name) == nil else {
        throw APIError(409, "auth: Role \(name) already exists.")
      }
      try await make(wanted)
      return .json(role(try existingRole(name)), status: 201)
    }
    guard wanted.permissions?.kv.isEmpty != false else {
      throw APIError(400, "Role JSON contains both permissions and grant/revoke")
    }
    try await update(wanted, name)
    return .json(role(try existingRole(name)))
  }

  private func existingRole(_ name: String) throws(APIError) -> V2Role {
    guard let role = role(named: name) else {
      throw APIError(404, "auth: Role \(name) does not exist.")
    }
    return role
  }

  private func checkIsNotRoot(_ name: String) throws(APIError) {
    if name == "root" { throw APIError(403, "auth: Cannot modify role root: is root role.") }
  }

  /// Makes a role with permissions.
  func make(_ wanted: RoleChange) async throws(APIError) {
    let name = wanted.role ?? ""
    try await change { client throws(RPCError) in
      _ = try await client.roleAdd(.init(name: name))
    }
    let kv = wanted.permissions?.kv
    let rights = RoleRights(reads: Set(asStored(kv?.read)), writes: Set(asStored(kv?.write)))
    try await set(name, from: RoleRights(), to: rights)
  }

  private func update(_ wanted: RoleChange, _ name: String) async throws(APIError) {
    try checkIsNotRoot(name)
    let old = rights(of: try existingRole(name))
    var new = old
    for (kind, patterns, keyPath) in [
      ("read", wanted.grant?.kv.read, \RoleRights.reads),
      ("write", wanted.grant?.kv.write, \RoleRights.writes),
    ] {
      for pattern in asStored(patterns) where !new[keyPath: keyPath].insert(pattern).inserted {
        throw APIError(409, "auth: Granting duplicate \(kind) permission \(pattern)")
      }
    }
    new.reads.subtract(asStored(wanted.revoke?.kv.read))
    new.writes.subtract(asStored(wanted.revoke?.kv.write))
    guard new.reads != old.reads || new.writes != old.writes else {
      throw APIError(400, "auth: Role not updated. Use grant/revoke to update the role.")
    }
    try await set(name, from: old, to: new)
  }

  /// The patterns as a role lists them, such as `/app` for `/app/`, and `/*` for `*`.
  private func asStored(_ patterns: [String]?) -> [String] {
    (patterns ?? []).map { text in
      let span: KeyLayout.Span = PathPattern(text: text).ranges(in: calls.layout)[0]
      let permission = V2Rights.Permission(
        key: span.key,
        rangeEnd: span.end,
        reads: true,
        writes: true
      )
      return PathPattern(permission, in: calls.layout)?.text ?? text
    }
  }

  /// Grants and revokes the permissions in which `new` differs from `old`.
  private func set(
    _ name: String,
    from old: RoleRights,
    to new: RoleRights
  ) async throws(APIError) {
    let patterns = old.reads.union(old.writes).union(new.reads).union(new.writes)
    // The kind is nil for a revocation.
    var changes: [(span: KeyLayout.Span, kind: Authpb.Permission.Kind?)] = []
    for pattern in patterns.sorted() {
      let reads = new.reads.contains(pattern)
      let writes = new.writes.contains(pattern)
      guard reads != old.reads.contains(pattern) || writes != old.writes.contains(pattern) else {
        continue
      }
      let kind: Authpb.Permission.Kind? =
        reads ? (writes ? .readwrite : .read) : (writes ? .write : nil)
      changes += PathPattern(text: pattern).ranges(in: calls.layout).map { ($0, kind) }
    }
    try await change(each: changes) { item, client throws(RPCError) in
      let (span, kind) = item
      if let kind {
        let permission = Authpb.Permission(permType: kind, key: span.key, rangeEnd: span.end)
        _ = try await client.roleGrantPermission(.init(name: name, perm: permission))
      } else {
        _ = try await client.roleRevokePermission(
          .init(role: name, key: span.key, rangeEnd: span.end)
        )
      }
    }
  }
}
