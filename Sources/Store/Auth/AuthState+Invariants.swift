extension AuthState {
  /// Further users and roles are not checked, so that the cost of a check is bounded.
  private static let checkedCountMax: Int = 64

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    if isEnabled, user(Self.root)?.isRoot != true {
      return "authentication is enabled without root"
    }
    let checked: Slice<ChunkedArray<AuthUser>> = users.prefix(Self.checkedCountMax)
    if disableRevision > revision || checked.contains(where: { $0.credentialRevision > revision }) {
      return "tokens depend on a later auth revision than \(revision)"
    }
    guard Self.isSorted(checked.map(\.name)),
      Self.isSorted(roles.prefix(Self.checkedCountMax).map(\.name))
    else {
      return "the users or roles are out of order"
    }
    return nil
  }
}
