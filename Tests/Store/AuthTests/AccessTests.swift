import MartletAuth
import Testing

@Suite("Callers")
struct AccessTests {
  @Test("nobody, an old revision and an unknown user are refused, each in its way")
  func refusals() throws {
    var state = try AuthState.enabled()
    try state.add(user: "u")
    var checker = AccessChecker(state)
    let now = state.revision
    func error(_ caller: AuthInfo) -> AuthError? {
      failure { () throws(AuthError) in _ = try checker.access(of: caller) }
    }
    #expect(error(.nobody) == .userEmpty)
    #expect(error(AuthInfo(name: bytes("u"), revision: now - 1)) == .oldRevision)
    #expect(error(AuthInfo(name: bytes("u"), revision: now + 1)) == .oldRevision)
    #expect(error(AuthInfo(name: bytes("x"), revision: now)) == .permissionDenied)
    #expect(error(AuthInfo(name: bytes("u"), revision: now)) == nil)
    func rootError(_ caller: AuthInfo) -> AuthError? {
      failure { () throws(AuthError) in try checker.requireRoot(caller) }
    }
    #expect(rootError(.nobody) == .userEmpty)
    #expect(rootError(AuthInfo(name: bytes("u"), revision: now)) == .permissionDenied)
    #expect(rootError(AuthInfo(name: AuthState.root, revision: now)) == nil)
    #expect(rootError(AuthInfo(name: AuthState.root, revision: now - 1)) == nil)
    // Root's token is also refused if it is older than root's password, or than the last time that
    // authentication was turned off.
    try state.changePassword(AuthState.root, passwordHash: bytes("other"))
    checker.update(state)
    #expect(rootError(AuthInfo(name: AuthState.root, revision: now)) == .oldRevision)
    let later = state.revision
    #expect(rootError(AuthInfo(name: AuthState.root, revision: later)) == nil)
    state.disable()
    try state.enable()
    checker.update(state)
    #expect(rootError(AuthInfo(name: AuthState.root, revision: later)) == .oldRevision)
  }

  /// A change of the state takes effect at once, although the checker keeps the rights that it has
  /// computed.
  @Test("what was worked out for a user is forgotten with the state that it came from")
  func update() throws {
    var state = try AuthState.enabled()
    try state.add(role: "r", [Permission(.readWrite, "a")])
    try state.add(user: "u", roles: ["r"])
    var checker = AccessChecker(state)
    func mayRead() throws -> Bool {
      let caller = AuthInfo(name: bytes("u"), revision: checker.state.revision)
      let access = try checker.access(of: caller)
      return bytes("a").withUnsafeBytes { access.permitsReading($0) }
    }
    let before = try mayRead()
    try state.revoke(key: bytes("a"), rangeEnd: [], from: bytes("r"))
    checker.update(state)
    let after = try mayRead()
    #expect(before && !after)
  }

  @Test func onlyChangesOfUsersInUseAreReported() throws {
    var state = try AuthState.enabled()
    for number in 100..<400 {
      try state.add(role: "r\(number)", [Permission(.read, "a")])
      try state.add(user: "u\(number)", roles: ["r\(number)"])
    }
    var checker = AccessChecker(state)
    func reports(_ change: (inout AuthState) throws -> Void) throws -> Bool {
      _ = try checker.access(ofUser: bytes("u250"))
      try change(&state)
      return checker.update(state)
    }
    let unrelated: [Bool] = try [
      reports { try $0.add(role: "new", [Permission(.read, "b")]) },
      reports { try $0.add(user: "new", roles: ["r250"]) },
      reports { for name in ["u100", "u251", "u399"] { try $0.deleteUser(bytes(name)) } },
      reports { try $0.deleteRole(bytes("r249")) },
      reports { $0 = try AuthState(decoding: $0.encoded()) },
    ]
    #expect(!unrelated.contains(true), "\(unrelated)")
    let related: [Bool] = try [
      reports { try $0.revoke(key: bytes("a"), rangeEnd: [], from: bytes("r250")) },
      reports { try $0.grantRole(bytes("new"), to: bytes("u250")) },
      reports { try $0.revokeRole(bytes("new"), from: bytes("u250")) },
      reports { try $0.deleteRole(bytes("r250")) },
      reports { try $0.changePassword(bytes("u250"), passwordHash: bytes("other")) },
      reports { $0.levelRevisions() },
      reports { $0.disable() },
      reports { try $0.enable() },
      reports { try $0.deleteUser(bytes("u250")) },
    ]
    #expect(!related.contains(false), "\(related)")
  }
}
