import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import Synchronization

/// Identifies the user of a request by basic authentication, and checks the user's permissions for
/// keys. Thread-safe.
final class V2Authorizer: Sendable {
  private let host: any V2Host
  private let calls: StoreCalls
  /// Authenticated user names by their `Authorization` header, for one auth revision. Cached
  /// because checking a password is slow.
  private let known = Mutex<(revision: UInt64, users: [String: String])>((0, [:]))

  private static let knownMax = 1000
  /// The role of unauthenticated requests.
  static let guest = "guest"

  init(host: any V2Host, calls: StoreCalls) {
    self.host = host
    self.calls = calls
  }

  /// Throws unless the caller has permission for the request. `endsInSlash` refers to the original
  /// path: permission to read a directory's contents does not imply permission to read the
  /// directory itself. Returns a permit for a watch.
  func admit(
    _ request: KeysRequest,
    from http: HTTPRequest,
    endsInSlash: Bool
  ) async throws(KeysError) -> WatchPermit? {
    guard host.isAuthEnabled || request.isWatch else { return nil }
    let isGuest = http.header("authorization") == nil
    let name: String? = host.isAuthEnabled ? await user(of: http) : nil
    // After the login, which may have waited for this member to apply the user's creation.
    let stamp = host.authStamp
    let revision = host.authRevision
    let isPermitted: @Sendable () -> Bool = { [self] in
      guard host.isAuthEnabled else { return true }
      let rights: V2Rights? =
        isGuest
        ? host.rights(ofRole: Self.guest)
        : name.flatMap { host.rights(ofUser: $0, authenticatedAt: revision) }
      return rights.map { permits($0, request, endsInSlash: endsInSlash) } ?? false
    }
    guard isPermitted() else { throw KeysError(.unauthorized, "Insufficient credentials") }
    return request.isWatch ? WatchPermit(host, verifiedAt: stamp, isPermitted) : nil
  }

  private func permits(_ rights: V2Rights, _ request: KeysRequest, endsInSlash: Bool) -> Bool {
    let path = request.path
    let layout = calls.layout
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
      guard let user = await user(of: request),
        case .all? = host.rights(ofUser: user, authenticatedAt: .max)
      else {
        throw .unauthorized
      }
    }
    do throws(RPCStatus) {
      try await request.exchange?.admit()
    } catch {
      throw APIError(rejection: error)
    }
  }

  /// Whether the caller may see the members and their statistics: any user, as in v3, and a guest who has a permission.
  func maySeeCluster(_ request: HTTPRequest) async -> Bool {
    guard host.isAuthEnabled else { return true }
    guard request.header("authorization") == nil else { return await user(of: request) != nil }
    guard case .some(let permissions)? = host.rights(ofRole: Self.guest) else { return false }
    return !permissions.isEmpty
  }

  /// Tells the interceptors who has sent a request that fails in any case.
  func identify(_ request: HTTPRequest) async {
    if host.isAuthEnabled { _ = await user(of: request) }
  }

  /// Nil when the request names no user or the password is wrong.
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
