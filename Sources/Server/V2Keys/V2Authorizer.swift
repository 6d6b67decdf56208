import MartletBase
import MartletProto
import MartletRPC
import Synchronization

/// Says who makes a request, by basic authentication, and what of the keys is open to them. Thread-safe.
final class V2Authorizer: Sendable {
  private let host: any V2Host
  private let calls: StoreCalls
  /// Names whose passwords were right, by the header that had them, at one revision of users and roles: a password
  /// takes long to check.
  private let known = Mutex<(revision: UInt64, users: [String: String])>((0, [:]))

  private static let knownMax = 1000
  /// The role of those who don't say who they are.
  static let guest = "guest"

  init(host: any V2Host, calls: StoreCalls) {
    self.host = host
    self.calls = calls
  }

  /// Throws unless the one who asks may do with a node what is asked. `endsInSlash` is of the path as it came: who may
  /// see what is in a directory need not be allowed to see the directory.
  func admit(
    _ request: KeysRequest,
    from http: HTTPRequest,
    endsInSlash: Bool
  ) async throws(KeysError) {
    guard host.isAuthEnabled else { return }
    let rights =
      http.header("authorization") == nil
      ? host.rights(ofRole: Self.guest) : await user(of: http).flatMap { host.rights(ofUser: $0) }
    guard let rights, permits(rights, request, endsInSlash: endsInSlash) else {
      throw KeysError(.unauthorized, "Insufficient credentials")
    }
  }

  private func permits(_ rights: V2Rights, _ request: KeysRequest, endsInSlash: Bool) -> Bool {
    let (path, layout) = (request.path, calls.layout)
    let node = path.isRoot ? layout.root : layout.file(path)
    let isNodeOpen = rights.permits(writing: request.writes, node)
    guard request.isRecursive || (endsInSlash && !path.isRoot) else { return isNodeOpen }
    let span = request.isRecursive ? layout.subtree(of: path) : layout.children(of: path)
    return (endsInSlash || isNodeOpen)
      && rights.permits(writing: request.writes, span.key, upTo: span.end)
  }

  /// Throws unless the caller has the role root and the interceptors admit the request.
  func requireRoot(_ request: HTTPRequest) async throws(APIError) {
    if host.isAuthEnabled {
      guard let user = await user(of: request), case .all? = host.rights(ofUser: user) else {
        throw .unauthorized
      }
    }
    do throws(RPCStatus) {
      try await request.exchange?.admit()
    } catch {
      throw APIError(rejection: error)
    }
  }

  /// Tells the interceptors who has sent a request that fails in any case.
  func identify(_ request: HTTPRequest) async {
    if host.isAuthEnabled { _ = await user(of: request) }
  }

  /// Nil when nobody is named or the password is wrong.
  private func user(of request: HTTPRequest) async -> String? {
    guard let header = request.header("authorization") else { return nil }
    let revision = host.authRevision
    let user = known.withLock { $0.revision == revision ? $0.users[header] : nil }
    if let user {
      request.exchange?.request.setUser(user)
      return user
    }
    guard let (name, password) = Self.credentials(header) else { return nil }
    request.exchange?.enter(.authenticate)
    let isRight = await calls.isRight(password: password, of: name)
    request.exchange?.enter(.process)
    guard isRight else {
      request.noteSubject("claimed_user", [name])
      return nil
    }
    request.exchange?.request.setUser(name)
    known.withLock { known in
      if known.revision != revision || known.users.count >= Self.knownMax {
        known = (revision, [:])
      }
      known.users[header] = name
    }
    return name
  }

  private static func credentials(_ header: String) -> (name: String, password: String)? {
    let parts = header.split(separator: " ", maxSplits: 1)
    guard parts.count == 2, parts[0].lowercased() == "basic" else { return nil }
    guard let text = Base64.decode(parts[1].utf8),
      let colon = text.firstIndex(of: UInt8(ascii: ":"))
    else { return nil }
    return (
      String(decoding: text[..<colon], as: UTF8.self),
      String(decoding: text[(colon + 1)...], as: UTF8.self)
    )
  }
}
