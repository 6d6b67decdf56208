import MartletAuth
import MartletBase
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// Determines which user makes a call on one event loop, and what that user may do.
///
/// Confined to its event loop. While authentication is off, it reads nothing but the published
/// stamp.
final class CallerResolver {
  private let published: PublishedAuth
  private let tokens: TokenProvider
  private let status: PublishedStatus
  private var checker: AccessChecker
  private var stamp: PublishedAuth.Stamp
  private var needsReview: Bool = false
  /// Whether writes carry their certificate's user even while authentication is off. `martlet adopt` enables it under
  /// load, and a write without a user that is in flight then would fail.
  var namesProposersEarly = false

  init(_ published: PublishedAuth, tokens: TokenProvider, _ status: PublishedStatus) {
    self.published = published
    self.tokens = tokens
    self.status = status
    let (state, stamp) = published.stamped
    checker = AccessChecker(state)
    self.stamp = stamp
  }

  /// Updates the local copy of users and roles if they have changed. Returns whether authentication
  /// is on.
  @inline(__always)
  private func refresh() -> Bool {
    let now = published.stamp
    if now != stamp { takeIn() }
    return now.isEnabled
  }

  private func takeIn() {
    let (state, stamp) = published.stamped
    if checker.update(state) { needsReview = true }
    self.stamp = stamp
  }

  /// Whether a running call may have lost its permission since the last use of this function.
  func takeNeedForReview() -> Bool {
    _ = refresh()
    return exchange(&needsReview, with: false)
  }

  /// Whether a call may begin, given its method's requirement.
  func admission(_ need: MethodAccess, _ call: ServerCall) -> CallAdmission {
    guard refresh() else { return .begins }
    guard need != .anybody else {
      if let login = pendingLogin(of: call) { return wait(for: login, orElse: nil) }
      // Only names the user for the interceptors.
      _ = try? resolve(call)
      return .begins
    }
    guard let refusal = refusal(need, call) else { return .begins }
    if let login = pendingLogin(of: call) { return wait(for: login, orElse: refusal) }
    // The token's log-in may have been applied since the token was looked up.
    guard refresh(), let refusal = self.refusal(need, call) else { return .begins }
    return .refused(refusal)
  }

  /// Why a caller may not make a call, given its method's requirement; nil when it may.
  private func refusal(_ need: MethodAccess, _ call: ServerCall) -> RPCStatus? {
    do throws(RequestError) {
      let caller = try resolve(call)
      // Only services that handle keys check that the caller's auth revision is the current one.
      try Self.rethrowing { () throws(AuthError) in
        switch need {
        case .root: try checker.requireRoot(caller)
        case .account: _ = try checker.accountAccess(of: caller)
        case .user, .anybody: _ = try checker.managementAccess(of: caller)
        }
      }
      return nil
    } catch {
      return RPCStatus(error)
    }
  }

  /// The log index in a call's token, if the token may come from a login that other members have applied and this one has not.
  private func pendingLogin(of call: ServerCall) -> UInt64? {
    guard case .simple = tokens, status.needsReadConfirmation else { return nil }
    let index: UInt64? = withToken(of: call) { $0.flatMap { SimpleTokens.number(of: $0) } }
    return index.flatMap { $0 > status.current.applied.rawValue ? $0 : nil }
  }

  /// If the entry has arrived, this member is slow, and the token may well be valid. Otherwise the token may be from before a
  /// restore, and only the refusal makes its client log in again.
  private func wait(for login: UInt64, orElse refusal: RPCStatus?) -> CallAdmission {
    .waits(orElse: login <= status.current.lastIndex.rawValue ? .notExecuted : refusal)
  }

  /// The user who makes a call, or `.nobody` when it has no token and no certificate that names
  /// one; nil when authentication is off. Throws `.invalidAuthToken`.
  func caller(of call: ServerCall) throws(RequestError) -> AuthInfo? {
    refresh() ? try resolve(call) : nil
  }

  /// The caller as the issuer or the revoker of a credential.
  func actor(of call: ServerCall) -> Martletpb.Actor {
    let user: String? = (try? caller(of: call)).map { String(decoding: $0.name, as: UTF8.self) }
    return Martletpb.Actor(user: user ?? call.peerCommonName ?? "", serial: call.peerSerial ?? "")
  }

  /// The user to record in the log entry of a call.
  func proposer(of call: ServerCall) throws(RequestError) -> AuthInfo? {
    if refresh() { return try resolve(call) }
    guard namesProposersEarly, withToken(of: call, { $0 == nil }), let name = call.peerCommonName
    else { return nil }
    return AuthInfo(name: AuthName(name.utf8), revision: checker.state.revision)
  }

  /// The permissions of a call's user, and the stamp of the auth state that they come from.
  /// `access` is nil when authentication is off. Throws `.invalidAuthToken`, `.userEmpty`,
  /// `.oldAuthRevision` or `.permissionDenied`.
  func access(
    of call: ServerCall
  ) throws(RequestError) -> (access: UserAccess?, stamp: PublishedAuth.Stamp) {
    guard refresh() else { return (nil, stamp) }
    let caller = try resolve(call)
    let access = try Self.rethrowing { () throws(AuthError) in try checker.access(of: caller) }
    return (access, stamp)
  }

  /// The permissions of a call's user, for calls on which later changes of users and roles have no effect, see
  /// `AccessChecker.managementAccess`.
  func managementAccess(of call: ServerCall) throws(RequestError) -> UserAccess? {
    guard refresh() else { return nil }
    let caller = try resolve(call)
    return try Self.rethrowing { () throws(AuthError) in try checker.managementAccess(of: caller) }
  }

  /// The user of a call's token, for `continuedAccess`. Nil without a valid token, and while authentication is off.
  func tokenHolder(of call: ServerCall) -> AuthInfo? {
    guard refresh(), withToken(of: call, { $0 != nil }) else { return nil }
    return try? resolve(call)
  }

  /// The current permissions of a running call's user; nil when authentication is off. `holder` is
  /// the result of `tokenHolder` at the call's admission. The call outlives the expiry of its
  /// token, but not the user or the password that the token was issued for.
  func continuedAccess(
    of call: ServerCall,
    holder: AuthInfo?
  ) throws(RequestError) -> UserAccess? {
    guard refresh() else { return nil }
    let caller: AuthInfo = if let holder { holder } else { try resolve(call) }
    do throws(AuthError) {
      return try checker.managementAccess(of: caller)
    } catch {
      throw error == .oldRevision ? .invalidAuthToken : RequestError(error)
    }
  }

  /// Whether authentication is off and the call has no administrator's certificate. Tokens are invalid then, but a
  /// call with a token still does not run as its certificate's user: that may be a proxy.
  func lacksRootCertificate(_ call: ServerCall) -> Bool {
    guard !refresh() else { return false }
    if withToken(of: call, { $0 != nil }) { return true }
    let name = AuthName((call.peerCommonName ?? "").utf8)
    return name != AuthState.root && checker.state.user(name)?.isRoot != true
  }

  /// The users and roles that were published last.
  var state: AuthState {
    _ = refresh()
    return checker.state
  }

  private func resolve(_ call: ServerCall) throws(RequestError) -> AuthInfo {
    let state = checker.state
    let caller: AuthInfo?? = withToken(of: call) { token in
      token.map { tokens.caller($0, in: state) ?? Self.anonymous($0) }
    }
    if let caller {
      call.noteUser(caller?.name ?? [])
      guard let caller else { throw .invalidAuthToken }
      return caller
    }
    // Without a token, the common name of the client's certificate is the user. It is nil unless
    // certificates identify users (`--client-cert-auth`).
    guard let name = call.peerCommonName else { return .nobody }
    return AuthInfo(name: AuthName(name.utf8), revision: state.revision)
  }

  private static func anonymous(_ token: UnsafeRawBufferPointer) -> AuthInfo? {
    token.elementsEqual(CallerIdentity.anonymousToken.utf8) ? AuthInfo.nobody : nil
  }

  /// Calls `body` with the token of a call, nil when there is none.
  private func withToken<Result>(
    of call: ServerCall,
    _ body: (UnsafeRawBufferPointer?) -> Result
  ) -> Result {
    call.withHeader(named: "token") { token in
      if let token { return body(Self.withoutScheme(token)) }
      return call.withHeader(named: "authorization") { body($0.map(Self.withoutScheme)) }
    }
  }

  /// Removes the prefix `Bearer ` from a token, if it has one.
  fileprivate static func withoutScheme(_ text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    let scheme: StaticString = "bearer "
    guard text.count >= scheme.utf8CodeUnitCount else { return text }
    for index in 0..<scheme.utf8CodeUnitCount
    where text[index] | 0x20 != scheme.utf8Start[index] { return text }
    return UnsafeRawBufferPointer(rebasing: text[scheme.utf8CodeUnitCount...])
  }

  private static func rethrowing<Result>(
    _ body: () throws(AuthError) -> Result
  ) throws(RequestError) -> Result {
    do throws(AuthError) {
      return try body()
    } catch {
      throw RequestError(error)
    }
  }
}

extension MemberContext {
  /// Whether a plain HTTP request is that of an administrator, or authentication is off. As for a call, a token takes precedence
  /// over a certificate.
  package func isRoot(token: String?, commonName: String?) -> Bool {
    let state: AuthState = auth.current
    guard state.isEnabled else { return true }
    var caller: AuthInfo? = commonName.map {
      AuthInfo(name: AuthName($0.utf8), revision: state.revision)
    }
    if var token {
      caller = token.withUTF8 {
        tokens.caller(CallerResolver.withoutScheme(UnsafeRawBufferPointer($0)), in: state)
      }
    }
    guard let caller else { return false }
    var checker = AccessChecker(state)
    return (try? checker.requireRoot(caller)) != nil
  }
}
