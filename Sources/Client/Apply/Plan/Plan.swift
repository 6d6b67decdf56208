/// The steps that take a cluster from its current state to a target. It has no I/O; a dry run only omits their execution.
///
/// The cluster may be left after any subset of a stage. A new plan from there reaches the same target, and until then:
/// - Every user keeps the access that both states allow.
/// - Access ends before new access begins, unless that could break the first rule. So a user who leaves a role does not
///   get the permissions that the role gains.
/// - Compaction keeps at least the history that one of the two states keeps.
package struct Plan: Sendable {
  /// The steps of one stage are independent of each other. A stage begins when the previous one is complete.
  package let stages: [[Step]]

  package var steps: [Step] { stages.flatMap { $0 } }

  /// The settings that change, with their last values.
  package var settings: [String: String?] {
    var values: [String: String?] = [:]
    for case .setting(let name, _, let new) in steps { values.updateValue(new, forKey: name) }
    return values
  }

  /// `passwords` are the users of the target whose password must be set: new ones that have one, and those with another.
  init(from present: Observation, to target: ClusterState, passwords: Set<Name>, caller: Name?) {
    let old: ClusterState = present.state
    let access = AccessChanges(from: present, to: target)
    let limits: [Step] = Set(old.limits.keys).union(target.limits.keys).sorted().compactMap {
      let values: [LimitValues] = [old.limits[$0] ?? [:], target.limits[$0] ?? [:]]
      return values[0] == values[1] ? nil : .limit($0, old: values[0], new: values[1])
    }
    let newRoles: [Name] = target.roles.keys.filter { old.roles[$0] == nil }.sorted()
    let newUsers: [Name] = target.users.keys.filter { old.users[$0] == nil }.sorted()
    // A new password ends the logins of its user, so the caller's comes last.
    let changed: [Name] = passwords.filter { old.users[$0] != nil }.sorted()
    let isOwn: (Name) -> Bool = { $0 == caller }
    let stages: [[Step]] = [
      access.earlyWithdrawals + limits.filter { $0.action == .remove }
        + changed.filter { !isOwn($0) }.map { .setPassword(user: $0) },
      newRoles.map { .addRole($0) }
        + newUsers.map { .addUser($0, hasPassword: passwords.contains($0)) },
      access.permissionGrants + limits.filter { $0.action != .remove },
      access.roleGrants,
      access.replacements.revocations,
      access.replacements.grants,
      access.lateWithdrawals,
      changed.filter(isOwn).map { .setPassword(user: $0) },
    ]
    // Settings come first, because they are the only steps that a member can reject for a reason of its own.
    let settings: [Step] = Self.steps(fromSettings: old.settings, to: target.settings)
    self.stages = settings.map { [$0] } + stages.filter { !$0.isEmpty }
  }

  /// Members check a setting together with the others, so the order matters. That of the names has a log's path before its
  /// options, the compaction's mode before its retention, and a backup's retention before its target.
  private static func steps(fromSettings old: [String: String], to new: [String: String]) -> [Step]
  {
    let mode: String = "auto-compaction-mode"
    let retention: String = "auto-compaction-retention"
    var current: [String: String] = old
    var steps: [Step] = []
    // In the new mode, the old retention may be invalid, or count revisions instead of hours. Without one, nothing expires.
    if old[mode] != new[mode], old[retention] != new[retention],
      let value = current.removeValue(forKey: retention)
    {
      steps.append(.setting(retention, old: value, new: nil))
    }
    for name in Set(current.keys).union(new.keys).sorted() where current[name] != new[name] {
      steps.append(.setting(name, old: current[name], new: new[name]))
    }
    return steps
  }
}
