/// Stands for a user's name where leases and watches are counted: its 64-bit FNV-1a hash. It is stored with leases, so the function
/// must not change. Only an administrator chooses names, so no other user can cause a collision.
package struct UserKey: Hashable, Sendable {
  package let rawValue: UInt64

  /// No user.
  package static let none = UserKey(rawValue: 0)

  package init(rawValue: UInt64) {
    self.rawValue = rawValue
  }

  package init(_ name: some Sequence<UInt8>) {
    rawValue = name.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }
}
