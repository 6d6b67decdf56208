/// The name of a user or a role. It is kept as bytes, because Swift's strings compare equal when they
/// differ only in their Unicode normalization.
package typealias AuthName = [UInt8]

/// A right to read, to write, or both, on one key or a range of keys.
package struct Permission: Sendable, Hashable {
  package enum Kind: UInt8, Sendable, CaseIterable {
    case read = 0
    case write = 1
    case readWrite = 2

    package var allowsReading: Bool { self != .write }
    package var allowsWriting: Bool { self != .read }
  }

  package var kind: Kind
  package var key: [UInt8]
  /// Empty: `key` alone. `\0`: every key from `key` on. Else the end, which is not part of it.
  package var rangeEnd: [UInt8]

  package init(_ kind: Kind, key: [UInt8], rangeEnd: [UInt8] = []) {
    self.kind = kind
    self.key = key
    self.rangeEnd = rangeEnd
  }
}

/// A user, as log entries have defined it.
package struct AuthUser: Sendable, Hashable {
  package internal(set) var name: AuthName
  /// The bcrypt hash of the password; empty for a user without one.
  package internal(set) var passwordHash: [UInt8]
  /// Whether the user has no password and can only be authenticated by a certificate.
  package internal(set) var hasNoPassword: Bool
  /// The names of the user's roles, sorted and without duplicates.
  package internal(set) var roles: [AuthName]
  /// The auth revision at which the user was created or last got a password. Tokens that were given for
  /// an earlier one are invalid.
  package internal(set) var credentialRevision: UInt64

  package var isRoot: Bool { place(ofRole: AuthState.root).found != nil }

  /// The index of a role in `roles`, if it is there, and the index at which it belongs.
  func place(ofRole role: AuthName) -> (found: Int?, insertion: Int) {
    let index: Int = roles.countLeading { $0.lexicographicallyPrecedes(role) }
    return (index < roles.count && roles[index] == role ? index : nil, index)
  }
}

/// A role, as log entries have defined it.
package struct AuthRole: Sendable, Hashable {
  package internal(set) var name: AuthName
  /// Sorted by key; those of one key in the order in which they were granted.
  package internal(set) var permissions: ChunkedArray<Permission>

  var memoryBytes: Int {
    permissions.reduce(AuthState.entryBytes(name)) {
      $0 + AuthState.entryBytes($1.key, $1.rangeEnd)
    }
  }

  /// The indices of the permissions that begin at `key`.
  func indices(ofKey key: [UInt8]) -> Range<Int> {
    let start: Int = permissions.countLeading { $0.key.lexicographicallyPrecedes(key) }
    let end: Int = permissions.countLeading { !key.lexicographicallyPrecedes($0.key) }
    return start..<end
  }

  /// The indices of the permissions on exactly these keys. Only a role from etcd can have several.
  package func indices(ofKey key: [UInt8], rangeEnd: [UInt8]) -> [Int] {
    indices(ofKey: key).filter { permissions[$0].rangeEnd == rangeEnd }
  }
}

/// That a user has a role. Ordered by role, and then by user.
struct RoleGrant: Sendable, Comparable {
  let role: AuthName
  let user: AuthName

  static func < (left: RoleGrant, right: RoleGrant) -> Bool {
    left.role == right.role
      ? left.user.lexicographicallyPrecedes(right.user)
      : left.role.lexicographicallyPrecedes(right.role)
  }
}

/// The user in whose name a request is made, and the auth revision at which the user was authenticated.
package struct AuthInfo: Sendable, Hashable {
  package var name: AuthName
  package var revision: UInt64

  package init(name: AuthName, revision: UInt64) {
    self.name = name
    self.revision = revision
  }

  /// The caller of a request without a token.
  package static let nobody = AuthInfo(name: [], revision: 0)
}
