import MartletAuth
import MartletBase
import MartletProto
import MartletReplica

/// The names of users and roles in etcd's files, which need not be UTF-8, and what they become in Martlet.
///
/// `AuthState.importedName` can give two of them the same name. The later one then gets a suffix. That is enough for
/// a snapshot, whose buckets are sorted so that a name in UTF-8 comes first. The members of a take-over have different
/// files and could choose differently, so they call `requireNoCollision`.
package struct EtcdNames {
  enum Kind: String {
    case user, role
  }

  /// The fields of a message that have names, by their numbers.
  typealias Fields = [Int: Kind]

  private struct Name: Hashable {
    var kind: Kind
    var bytes: AuthName
  }

  static let userFields: Fields = [1: .user, 3: .role]
  static let roleFields: Fields = [1: .role]

  private var importedNames: [Name: AuthName] = [:]
  private var taken: Set<Name> = []
  private var collision: Name?

  /// Records a name, and returns what it becomes.
  mutating func add(_ original: AuthName, _ kind: Kind) -> AuthName {
    let key = Name(kind: kind, bytes: original)
    if let known = importedNames[key] { return known }
    var name = Name(kind: kind, bytes: AuthState.importedName(original))
    while !taken.insert(name).inserted {
      collision = collision ?? name
      name.bytes += "_\(taken.count)".utf8
    }
    importedNames[key] = name.bytes
    return name.bytes
  }

  /// Records the names in a message, and returns the message with what they become.
  mutating func add(
    _ fields: Fields,
    in message: UnsafeRawBufferPointer
  ) throws(DecodeError) -> [UInt8] {
    var writer = ByteWriter()
    var scanner = WireScanner(message)
    while let field = try scanner.next() {
      if let kind = fields[field.number], case .content(let name) = field.value {
        let imported: AuthName = add(AuthName(name), kind)
        imported.withUnsafeBytes { writer.append(field: field.number, content: $0) }
      } else {
        writer.append(UnsafeRawBufferPointer(rebasing: message[field.range]))
      }
    }
    return [UInt8](writer.bytes)
  }

  package func requireNoCollision() throws(MigrationError) {
    guard let collision else { return }
    throw .unconvertible(
      "etcd's files mention two \(collision.kind)s that would both be named "
        + "\(String(decoding: collision.bytes, as: UTF8.self)), because names that are not UTF-8 "
        + "are percent-encoded. If both exist, delete one with etcd. Then write a key, and stop "
        + "etcd with SIGTERM"
    )
  }
}

extension ReplicatedOperation {
  /// The fields of the request that have names of users and roles.
  var nameFields: EtcdNames.Fields {
    switch self {
    case .authUserAdd, .authUserDelete, .authUserChangePassword: [1: .user]
    case .authUserGrantRole, .authUserRevokeRole: [1: .user, 2: .role]
    case .authRoleAdd, .authRoleDelete, .authRoleGrantPermission, .authRoleRevokePermission:
      [1: .role]
    default: [:]
    }
  }
}
