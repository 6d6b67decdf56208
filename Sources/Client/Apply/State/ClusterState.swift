import MartletTerminal

/// The users, roles, limits and settings of a cluster. It has no passwords.
package struct ClusterState: Equatable, Sendable {
  package typealias Permissions = [KeySpan: Access]

  var roles: [Name: Permissions] = [:]
  /// The roles of each user. The role `root` need not be in `roles`.
  var users: [Name: Set<Name>] = [:]
  var limits: [LimitSubject: LimitValues] = [:]
  /// The values that a user has set, as the cluster stores them. Those taken from the members' flags are not among them.
  package internal(set) var settings: [String: String] = [:]

  /// The permissions of a role, including the implicit one of `root`.
  func permissions(ofRole role: Name) -> Permissions {
    role == .root ? [.all: .readWrite] : roles[role] ?? [:]
  }

  /// Whether the user or role exists. Every prefix does.
  func has(_ subject: LimitSubject) -> Bool {
    switch subject.kind {
    case .prefix: true
    case .role: roles[subject.name] != nil
    case .user: users[subject.name] != nil
    }
  }

  /// A setting's value as people write it.
  static func text(ofSetting name: String, _ value: String) -> String {
    guard name.hasSuffix("-bytes"), let bytes = Int64(value), bytes > 0, "\(bytes)" == value
    else { return value }
    return ByteCount.exactText(bytes)
  }
}

extension Dictionary where Key: Comparable {
  var sortedByKey: [(key: Key, value: Value)] { sorted { $0.key < $1.key } }
}
