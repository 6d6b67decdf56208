/// The steps that give and take access, sorted into the stages of a `Plan`.
struct AccessChanges {
  /// These remove only access that the affected users do not have in the target.
  private(set) var earlyWithdrawals: [Step] = []
  private(set) var permissionGrants: [Step] = []
  private(set) var roleGrants: [Step] = []
  /// For permissions that the server cannot narrow in place.
  private(set) var replacements: (revocations: [Step], grants: [Step]) = ([], [])
  /// These are safe once everybody has the access of the target.
  private(set) var lateWithdrawals: [Step] = []

  private let present: Observation
  private let target: ClusterState

  init(from present: Observation, to target: ClusterState) {
    self.present = present
    self.target = target
    // For each role, the roles that its current users have in the target.
    var successors: [Name: Set<Name>] = [:]
    for (user, roles) in present.state.users {
      for role in roles { successors[role, default: []].formUnion(target.users[user] ?? []) }
    }
    for user in Set(present.state.users.keys).union(target.users.keys).sorted() {
      change(user: user)
    }
    for role in Set(present.state.roles.keys).union(target.roles.keys).sorted() {
      change(role: role, successors: successors[role] ?? [])
    }
  }

  private mutating func change(user: Name) {
    guard let new = target.users[user] else { return earlyWithdrawals.append(.deleteUser(user)) }
    let old: Set<Name> = present.state.users[user] ?? []
    roleGrants += new.subtracting(old).sorted().map { .grantRole($0, user: user) }
    for role in old.subtracting(new).sorted() {
      let isNeeded: Bool = present.state.permissions(ofRole: role).contains { span, access in
        self.isNeeded(access, on: span, by: new)
      }
      if isNeeded {
        lateWithdrawals.append(.revokeRole(role, user: user))
      } else {
        earlyWithdrawals.append(.revokeRole(role, user: user))
      }
    }
  }

  private mutating func change(role: Name, successors: Set<Name>) {
    guard let new = target.roles[role] else { return lateWithdrawals.append(.deleteRole(role)) }
    let old: ClusterState.Permissions = present.state.roles[role] ?? [:]
    guard old != new else { return }
    let spans: Set<KeySpan> = Set(old.keys).union(new.keys)
    let spansByStart: [[UInt8]: [KeySpan]] = Dictionary(grouping: spans, by: \.key)
    var bridges: ClusterState.Permissions = [:]
    for span in spans.sorted() {
      func step(_ from: Access, _ to: Access) -> [Step] {
        from == to ? [] : [.permission(role: role, span, old: from, new: to)]
      }
      let before: Access = old[span] ?? []
      let after: Access = new[span] ?? []
      let lost: Access = before.subtracting(after)
      let isAmbiguous: Bool =
        spansByStart[span.key] != [span] || present.repeatedSpans.contains(span)
      if !present.isMartlet, isAmbiguous, !lost.isEmpty, !after.isEmpty {
        // etcd updates only the first permission with a key, and otherwise adds a duplicate. So this one is revoked and
        // granted again, while equivalent ones bridge the gap.
        replacements.revocations += step(before, [])
        replacements.grants += step([], after)
        for bridge in span.equivalents where !spans.contains(bridge) {
          bridges[bridge, default: []].formUnion(after)
        }
      } else if isNeeded(lost, on: span, by: successors) {
        permissionGrants += step(before, before.union(after))
        lateWithdrawals += step(before.union(after), after)
      } else {
        earlyWithdrawals += step(before, before.intersection(after))
        permissionGrants += step(before.intersection(after), after)
      }
    }
    for (span, access) in bridges.sortedByKey {
      permissionGrants.append(.permission(role: role, span, old: [], new: access))
      lateWithdrawals.append(.permission(role: role, span, old: access, new: []))
    }
  }

  /// Whether one of these roles of the target allows some of the access to some key of the span.
  private func isNeeded(_ access: Access, on span: KeySpan, by roles: Set<Name>) -> Bool {
    !access.isEmpty
      && roles.contains { role in
        target.permissions(ofRole: role).contains {
          !$0.value.isDisjoint(with: access) && $0.key.overlaps(span)
        }
      }
  }
}
