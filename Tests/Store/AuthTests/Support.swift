import MartletAuth

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

/// The error that `body` throws, nil when it throws none.
func failure(_ body: () throws(AuthError) -> Void) -> AuthError? {
  do throws(AuthError) {
    try body()
    return nil
  } catch {
    return error
  }
}

extension AuthState {
  /// A state with authentication on and nobody but root.
  static func enabled() throws -> AuthState {
    var state = AuthState()
    try state.addUser(root, passwordHash: bytes("hash"), hasNoPassword: false)
    try state.grantRole(root, to: root)
    try state.enable()
    return state
  }

  mutating func add(user: String, roles: [String] = []) throws {
    try addUser(bytes(user), passwordHash: bytes("hash of \(user)"), hasNoPassword: false)
    for role in roles { try grantRole(bytes(role), to: bytes(user)) }
  }

  mutating func add(role: String, _ permissions: [Permission] = []) throws {
    try addRole(bytes(role))
    for permission in permissions { try grant(permission, to: bytes(role)) }
  }
}

extension Permission {
  init(_ kind: Kind, _ key: String, _ end: String = "") {
    self.init(kind, key: bytes(key), rangeEnd: bytes(end))
  }
}
