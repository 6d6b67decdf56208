import MartletFlags

/// The state that a file asks for, given the current one. It has no I/O.
struct Target: Sendable {
  private(set) var state: ClusterState
  /// The users whose deletion or loss of the role `root` was omitted, because it could lock them out.
  private(set) var spared: [Name] = []
  /// The parts of the file that the server would reject.
  private(set) var problems = FileProblems()

  /// Each hint compares a name with all others.
  private static let hintsMax: Int = 20

  /// `caller` is nil if it is unknown; every user with the role `root` is then spared.
  init(_ file: ClusterFile, present: ClusterState, prunes: Bool, caller: Name?) {
    state = present
    if prunes { removeSections(of: file) }
    add(file)
    if prunes {
      let administrators = present.users.filter { $0.value.contains(.root) }.keys
      keepAccess(of: caller.map { [$0] } ?? Array(administrators), present, file)
    }
    check(file, present)
    // Deleting a role also takes it from its users.
    state.users = state.users.mapValues { $0.filter(hasRole) }
  }

  private mutating func removeSections(of file: ClusterFile) {
    // The role `root` cannot be deleted while authentication is enabled.
    if let roles = file.roles {
      state.roles = state.roles.filter { $0.key == .root && roles[.root] == nil }
    }
    if file.users != nil { state.users = [:] }
    if file.limits != nil { state.limits = [:] }
    if file.settings != nil { state.settings = [:] }
  }

  private mutating func add(_ file: ClusterFile) {
    for (name, permissions) in file.roles ?? [:] {
      state.roles[name, default: [:]].merge(permissions.mapValues(\.value)) { $1 }
    }
    for (name, user) in file.users ?? [:] {
      state.users[name, default: []].formUnion(user.roles.keys)
    }
    for (subject, limit) in file.limits ?? [:] {
      let values: LimitValues = (state.limits[subject] ?? [:]).merging(limit.value) { $1 }
        .filter { $0.value > 0 }
      state.limits[subject] = values.isEmpty ? nil : values
    }
    state.settings.merge((file.settings ?? [:]).mapValues(\.value)) { $1 }
  }

  /// Keeps root and these users, and their role `root`.
  private mutating func keepAccess(of names: [Name], _ present: ClusterState, _ file: ClusterFile) {
    for name in Set(names + [.root]).sorted() {
      guard let roles = present.users[name] else { continue }
      let kept: Set<Name> = (state.users[name] ?? []).union(roles.intersection([.root]))
      // Files need not mention root.
      let isImplied: Bool = name == .root && file.users?[name] == nil
      if state.users.updateValue(kept, forKey: name) != kept, !isImplied { spared.append(name) }
    }
  }

  private func hasRole(_ name: Name) -> Bool { name == .root || state.roles[name] != nil }

  private mutating func check(_ file: ClusterFile, _ present: ClusterState) {
    for (role, permissions) in file.roles ?? [:] {
      for (span, access) in permissions
      where !span.isValid && present.roles[role]?[span] != access.value {
        let message: String =
          span.key.isEmpty
          ? "the key is empty; for all keys, write `prefix: \"\"`" : "`to` must be after `from`"
        problems.add(message, line: access.line)
      }
    }
    var missing: [(subject: LimitSubject, line: Int)] = []
    for user in (file.users ?? [:]).values {
      for (role, line) in user.roles where !hasRole(role) {
        missing.append((LimitSubject(kind: .role, name: role), line))
      }
    }
    // The cluster keeps the limit of a deleted user or role, but creates none.
    for (subject, limit) in file.limits ?? [:]
    where present.limits[subject] == nil && !state.has(subject) {
      missing.append((subject, limit.line))
    }
    missing.sort { ($0.line, $0.subject) < ($1.line, $1.subject) }
    for (number, (subject, line)) in missing.enumerated() {
      problems.add(undefined(subject, present, hints: number < Self.hintsMax), line: line)
    }
    if state.limits.count > LimitSubject.countMax, let line = file.limits?.values.map(\.line).max()
    {
      problems.add("a cluster can have at most \(LimitSubject.countMax) limits", line: line)
    }
  }

  private func undefined(_ subject: LimitSubject, _ present: ClusterState, hints: Bool) -> String {
    guard !present.has(subject) else {
      return "the \(subject) is not defined in this file, so --prune would delete it"
    }
    guard hints else { return "the \(subject) is not defined." }
    let names: [Name] =
      subject.kind == .user ? state.users.keys.sorted() : state.roles.keys.sorted()
    return "the \(subject) is not defined."
      + NearestName.hint(for: subject.name.description, among: names.map(\.description))
  }
}
