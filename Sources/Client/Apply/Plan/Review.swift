/// The result of the comparison of a user's password with that of a file.
package enum PasswordVerdict: Sendable {
  case same, different
  /// The user was created without a password, and cannot get one.
  case impossible
  /// etcd cannot compare passwords while authentication is disabled.
  case unknown
}

/// Everything that `martletctl apply` decides about a file and a cluster. It has no I/O.
package struct Review: Sendable {
  package let plan: Plan
  /// The further steps that pruning would take.
  package let surplus: [Step]
  /// See `Target.spared`.
  package let spared: [Name]
  package let hasUncomparedPasswords: Bool

  /// The password of an existing user without a verdict is left alone.
  package init(
    _ file: ClusterFile,
    _ present: Observation,
    passwords verdicts: [Name: PasswordVerdict],
    prunes: Bool,
    caller: Name?
  ) throws(FileProblems) {
    let target = Target(file, present: present.state, prunes: prunes, caller: caller)
    var problems: FileProblems = target.problems
    var passwords: Set<Name> = []
    for (name, user) in file.users ?? [:] {
      guard let source = user.password else { continue }
      switch present.state.users[name] == nil ? .different : verdicts[name] ?? .same {
      case .same: break
      case .different, .unknown: passwords.insert(name)
      case .impossible:
        problems.add(
          "user \(name) was created without a password, and cannot get one; use another name",
          line: source.line
        )
      }
    }
    try problems.throwIfAny()
    plan = Plan(from: present, to: target.state, passwords: passwords, caller: caller)
    spared = target.spared
    hasUncomparedPasswords = verdicts.values.contains(.unknown)
    guard !prunes else {
      surplus = []
      return
    }
    let pruned = Target(file, present: target.state, prunes: true, caller: caller)
    surplus =
      Plan(from: Observation(state: target.state), to: pruned.state, passwords: [], caller: caller)
      .steps
  }
}
