extension AuthState {
  /// The users who differ in a later state, or who have a role that does; some may be named twice. The cost follows the distance
  /// between the changes, not the number of users, as long as both states share their memory.
  func users(affectedBy new: AuthState) -> [AuthName] {
    let changedRoles: [AuthName] = Self.differences(roles, new.roles) { $0.name }
    return Self.differences(users, new.users) { $0.name }
      + changedRoles.flatMap { users(withRole: $0) }
  }

  /// The names of the elements that are not equal in two lists, which are sorted by name.
  private static func differences<Element: Equatable>(
    _ oldList: ChunkedArray<Element>,
    _ newList: ChunkedArray<Element>,
    name: (Element) -> AuthName
  ) -> [AuthName] {
    var (old, new) = oldList.droppingEqualChunks(of: newList)
    var names: [AuthName] = []
    while let left = old.first, let right = new.first {
      if name(left) == name(right) {
        if left != right { names.append(name(left)) }
        old.removeFirst()
        new.removeFirst()
      } else if name(left).lexicographicallyPrecedes(name(right)) {
        names.append(name(old.removeFirst()))
      } else {
        names.append(name(new.removeFirst()))
      }
    }
    return names + old.map(name) + new.map(name)
  }
}
