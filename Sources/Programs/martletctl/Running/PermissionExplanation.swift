import MartletBase
import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTLS

extension Invocation {
  /// Runs `body` with a client, as `withConnection`, which waits for the user's rate limit. When the user lacks a permission, the error also says
  /// which permissions there are.
  func withKeys(_ body: (Connection) async throws -> Void) async throws {
    try await withConnection { connection in
      do {
        try await body(connection.waitingForRate)
      } catch {
        throw await explained(error, connection)
      }
    }
  }

  /// As `withKeys`, for a command that only shows the keys of a range. If the user may read only some of them, the
  /// connection omits the others, and a remark says so.
  func withReadableKeys(
    in range: Etcdserverpb.RangeRequest,
    _ body: (Connection) async throws -> Void
  ) async throws {
    try await withKeys { whole in
      let connection: Connection = try await whole.narrowed(to: userName, in: range)
      try await body(connection)
      remarkOnOmittedKeys(in: range, connection)
    }
  }

  func remarkOnOmittedKeys(in range: Etcdserverpb.RangeRequest, _ connection: Connection) {
    guard connection.readable?.cover(range) == false else { return }
    Streams.warn("(keys that \(userName) may not read are omitted)")
  }

  /// The user that the token, `--user` or the certificate names; empty if there is none.
  var userName: String {
    struct Claims: Decodable { let username: String }
    let token: String = flags["auth-jwt-token"]
    guard token.isEmpty else {
      let payload = token.split(separator: ".").dropFirst().first.flatMap { Base64.decode($0.utf8) }
      return (try? JSONDocument.decode(Claims.self, from: payload ?? []))?.username ?? ""
    }
    let user: String = flags["user"]
    guard !user.isEmpty else { return OwnCredentials(self).certificate?.commonName ?? "" }
    return flags["password"].isEmpty ? String(user.prefix { $0 != ":" }) : user
  }

  private func explained(_ error: any Error, _ connection: Connection) async -> any Error {
    let failure = Failure(any: error)
    guard failure.isPermissionDenied else { return error }
    let user: String = userName
    guard !user.isEmpty, let permissions = try? await connection.permissions(of: user) else {
      return error
    }
    return failure.adding(PermissionText.sentence(user, permissions))
  }
}

/// Permissions in words.
enum PermissionText {
  static func sentence(_ user: String, _ permissions: [Authpb.Permission]) -> String {
    func list(_ kind: Authpb.Permission.Kind) -> String {
      let ranges = permissions.filter { $0.permType == kind || $0.permType == .readwrite }
      return ranges.isEmpty ? "nothing" : ranges.map(range).joined(separator: ", ")
    }
    return "\(user) can read \(list(.read)); \(user) can write \(list(.write))"
  }

  private static func range(_ permission: Authpb.Permission) -> String {
    let key = KeyText.quoted(permission.key)
    switch permission.rangeEnd {
    case []: return "the key \(key)"
    case RangeEnd.none: return permission.key == [0] ? "all keys" : "all keys from \(key) onward"
    case RangeEnd.ofPrefix(permission.key): return "keys with prefix \(key)"
    default: return "the keys from \(key) to \(KeyText.quoted(permission.rangeEnd))"
    }
  }
}
