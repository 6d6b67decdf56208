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

  package var isRoot: Bool { roles.contains(AuthState.root) }
}

/// A role, as log entries have defined it.
package struct AuthRole: Sendable, Hashable {
  package internal(set) var name: AuthName
  /// Sorted by key; those of one key in the order in which they were granted.
  package internal(set) var permissions: [Permission]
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
