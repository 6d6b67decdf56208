import MartletAuth
import MartletBase
import MartletProto

@testable import MartletApply

/// Random clusters and files with few names and keys, so that they overlap in every way.
struct RandomClusters {
  static let caller = Name("deploy")
  /// The last two differ only in their Unicode normalization.
  private static let users: [Name] = ["alice", "no", "007", "a: b", "\u{e9}", "e\u{301}"].map(
    Name.init
  )
  private static let roles: [Name] = ["shop", "~", "x, y", "<<", "two\nlines\u{85}"].map(Name.init)
  private static let starts: [[UInt8]] = [[97], [97, 98], [98], [255, 0]]
  private static let spans: [KeySpan] =
    [.all, KeySpan(key: [97], end: [99])]
    + starts.flatMap { [KeySpan(key: $0), .prefix($0), KeySpan(key: $0, end: [0])] }
  /// One key from each part into which the spans divide the keys.
  static let keys: [[UInt8]] =
    [[0], [97, 99], [99], [255, 1]] + starts.flatMap { [$0, $0 + [0]] }
  private static let settings: [(name: String, values: [String])] = [
    ("auto-compaction-mode", ["periodic", "revision"]),
    ("auto-compaction-retention", ["24", "5000"]),
    ("audit-reads", ["*", "a/,b/"]), ("backup-url", ["s3://a/b", "file:///a #b"]),
  ]

  var generator: SeededGenerator

  private mutating func some<Item>(of items: [Item], oneIn: Int = 2) -> [Item] {
    items.filter { _ in Int.random(in: 0..<oneIn, using: &generator) == 0 }
  }

  private mutating func one<Item>(of items: [Item]) -> Item {
    items[Int.random(in: items.indices, using: &generator)]
  }

  /// Root and the caller have the role `root`.
  mutating func state(isEtcd: Bool) -> ClusterState {
    var state = ClusterState()
    let roles: [Name] = some(of: Self.roles) + [Name("all")]
    for role in roles {
      let spans: [KeySpan] = some(of: Self.spans, oneIn: 4)
      state.roles[role] = Dictionary(
        uniqueKeysWithValues: spans.map { ($0, one(of: Access.kinds)) }
      )
    }
    let users: [Name] = some(of: Self.users) + [Name("bob")]
    for user in users { state.users[user] = Set(some(of: roles) + some(of: [.root], oneIn: 8)) }
    for user in [.root, Self.caller] { state.users[user] = Set(some(of: roles) + [.root]) }
    guard !isEtcd else { return state }
    let subjects: [LimitSubject] =
      ([[]] + Self.starts).map { LimitSubject(kind: .prefix, name: Name(bytes: $0)) }
      + roles.map { LimitSubject(kind: .role, name: $0) }
      + users.map { LimitSubject(kind: .user, name: $0) }
    for subject in some(of: subjects, oneIn: 3) {
      for resource in some(of: subject.kind.resources) {
        state.limits[subject, default: [:]][resource] = one(of: [
          1, 1000, 1536, 10_000_000, 1 << 29,
        ])
      }
    }
    for (name, values) in some(of: Self.settings) { state.settings[name] = one(of: values) }
    return state
  }

  /// Made by single requests, not by a plan. Users that have a password do not have that of a file.
  mutating func cluster(isEtcd: Bool) throws -> ModelCluster {
    let state: ClusterState = state(isEtcd: isEtcd)
    var cluster = ModelCluster(isEtcd: isEtcd, limits: state.limits, settings: state.settings)
    for (role, permissions) in state.roles.sortedByKey {
      try cluster.auth.addRole(role.bytes)
      for (span, access) in permissions.sortedByKey + some(of: permissions.sortedByKey, oneIn: 4) {
        try cluster.set(span, to: one(of: [access, .read]), role: role.bytes)
      }
    }
    for (user, roles) in state.users.sortedByKey {
      try cluster.auth.addUser(user.bytes, passwordHash: [0], hasNoPassword: false)
      for role in roles.sorted() { try cluster.auth.grantRole(role.bytes, to: user.bytes) }
    }
    try cluster.auth.enable()
    return cluster
  }

  /// Reads the text, and gives some of its users a password.
  mutating func file(_ text: String) throws -> ClusterFile {
    var file = try ClusterFile(parsing: text)
    for name in some(of: (file.users ?? [:]).keys.sorted(), oneIn: 3) {
      file.users?[name]?.password = .init(value: .variable("PASSWORD"), line: 1)
    }
    return file
  }
}
