import MartletAuth
import MartletBase
import Testing

/// States with more users, roles and permissions than one chunk holds.
@Suite struct LargeStateTests {
  private struct Model {
    var rolesByUser: [String: Set<String>] = [:]
    var keysByRole: [String: Set<String>] = [:]
  }

  private static func change(
    _ state: inout AuthState,
    _ model: inout Model,
    isGrowing: Bool,
    _ random: inout SeededGenerator
  ) {
    let user: String = "u\(random.below(400))"
    // One role gets many users and permissions.
    let role: String = random.oneIn(2) ? "large" : "r\(random.below(300))"
    let key: String = "k\(random.below(400))"
    switch (isGrowing != random.oneIn(10), random.below(6)) {
    case (true, 0):
      if (try? state.add(user: user)) != nil { model.rolesByUser[user] = [] }
    case (true, 1):
      if (try? state.add(role: role)) != nil { model.keysByRole[role] = [] }
    case (true, 2), (true, 3):
      try? state.grantRole(bytes(role), to: bytes(user))
      if model.keysByRole[role] != nil { model.rolesByUser[user]?.insert(role) }
    case (true, _):
      try? state.grant(Permission(.read, key), to: bytes(role))
      model.keysByRole[role]?.insert(key)
    case (false, 0):
      try? state.deleteUser(bytes(user))
      model.rolesByUser[user] = nil
    case (false, 1):
      if role != "large" { delete(role: role, &state, &model) }
    case (false, 2):
      try? state.revokeRole(bytes(role), from: bytes(user))
      model.rolesByUser[user]?.remove(role)
    case (false, 3):
      try? state.changePassword(bytes(user), passwordHash: bytes(key))
    case (false, _):
      try? state.revoke(key: bytes(key), rangeEnd: [], from: bytes(role))
      model.keysByRole[role]?.remove(key)
    }
  }

  private static func delete(role: String, _ state: inout AuthState, _ model: inout Model) {
    try? state.deleteRole(bytes(role))
    model.keysByRole[role] = nil
    model.rolesByUser = model.rolesByUser.mapValues { $0.subtracting([role]) }
  }

  private func compare(_ state: AuthState, _ model: Model) throws {
    #expect(state.users.map { text($0.name) } == model.rolesByUser.keys.sorted())
    #expect(state.roles.map { text($0.name) } == model.keysByRole.keys.sorted())
    for (user, roles) in model.rolesByUser {
      #expect(state.user(bytes(user))?.roles.map(text) == roles.sorted())
    }
    for (role, keys) in model.keysByRole {
      #expect(state.role(bytes(role))?.permissions.map { text($0.key) } == keys.sorted())
      let holders: [String] = model.rolesByUser.filter { $0.value.contains(role) }.keys.sorted()
      #expect(state.users(withRole: bytes(role)).map(text) == holders)
    }
    // Decoding counts the memory and builds the index from scratch, in other chunks.
    #expect(try AuthState(decoding: state.encoded()) == state)
  }

  @Test func agreesWithAModelAndLeavesCopiesUnchanged() throws {
    var random = SeededGenerator(seed: 1)
    var state = AuthState()
    var model = Model()
    for _ in 0..<4000 { Self.change(&state, &model, isGrowing: true, &random) }
    try #require(state.users.count > 256 && state.roles.count > 128)
    try #require(state.role(bytes("large"))?.permissions.count ?? 0 > 128)
    try #require(state.users(withRole: bytes("large")).count > 128)
    let copy: AuthState = state
    let copiedModel: Model = model
    for _ in 0..<2000 { Self.change(&state, &model, isGrowing: false, &random) }
    try compare(state, model)
    Self.delete(role: "large", &state, &model)
    try compare(state, model)
    try compare(copy, copiedModel)
    #expect(copy != state)

    for user in model.rolesByUser.keys.sorted() { try state.deleteUser(bytes(user)) }
    for role in model.keysByRole.keys.sorted() { try state.deleteRole(bytes(role)) }
    #expect(state.users.isEmpty && state.roles.isEmpty && state.memoryBytes == 0)
  }
}
