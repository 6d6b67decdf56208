package import MartletBase
import MartletInternalProto
import MartletProto

/// The cluster's settings as texts. Each member decides what they mean for it; see `EffectiveSettings`.
package struct SettingTable: Equatable, Sendable {
  package struct Entry: Equatable, Sendable {
    package let name: String
    /// Empty after the setting was unset.
    package let value: String
    package let author: String
    package let time: Timestamp
    /// The member from whose flag the value was taken; none if a user has set it.
    package fileprivate(set) var flagOwner: MemberID
  }

  /// The metadata key of `ReplicatedTables.settings`: an encoded `martletpb.SettingTable`.
  package static let metadataKey = "replica.settings"
  /// The metadata key of `ReplicatedTables.ownsBackup`, which exists while that is true.
  package static let backupOwnerKey = "replica.backup-owner"
  package static let backupURLName = "backup-url"
  package static let encryptionName = "require-encryption"
  package static let valueBytesMax = 4096
  private static let nameBytesMax = 64
  private static let countMax = 64

  /// The most recently changed one is last.
  package private(set) var entries: [Entry] = []
  /// Grows with every change, alike on all members.
  package private(set) var version: UInt64 = 0

  package init() {}

  package init?(decoding bytes: [UInt8]) {
    guard let stored = try? Martletpb.SettingTable(decoding: bytes),
      stored.settings.count <= Self.countMax
    else { return nil }
    version = stored.version
    entries = stored.settings.map {
      Entry(
        name: $0.name,
        value: $0.value,
        author: $0.author,
        time: Timestamp(milliseconds: $0.time),
        flagOwner: MemberID($0.flagOwner)
      )
    }
  }

  /// Nil if no setting was ever changed.
  package func encoded() -> [UInt8]? {
    guard !entries.isEmpty else { return nil }
    return Martletpb.SettingTable(settings: entries.map(\.message), version: version).encoded()
  }

  /// The bytes that members compare. They omit the flags' owners; that is part of the stored hash's definition.
  var hashedBytes: [UInt8] {
    var table = self
    for index in entries.indices { table.entries[index].flagOwner = .none }
    return table.encoded() ?? []
  }

  /// Nil unless the setting is set.
  package subscript(name: String) -> String? {
    entries.first { $0.name == name && !$0.value.isEmpty }?.value
  }

  /// None unless the setting is set, and was taken from a flag.
  package func flagOwner(of name: String) -> MemberID {
    entries.first { $0.name == name && !$0.value.isEmpty }?.flagOwner ?? .none
  }

  package func isSetByUser(_ name: String) -> Bool {
    self[name] != nil && flagOwner(of: name) == .none
  }

  package var requiresEncryption: Bool { self[Self.encryptionName] == "true" }

  /// Whether a member admits only new members with a key. Unless the setting decides, one with encrypted data does.
  package func requiresKeyOfNewMembers(isEncrypted: Bool) -> Bool {
    self[Self.encryptionName] == nil ? isEncrypted : requiresEncryption
  }

  /// An empty value unsets the setting. A flag never replaces the value of a user.
  /// Returns false if the table has no room for the entry.
  @discardableResult
  package mutating func set(
    _ name: String,
    to value: String,
    by author: String = "",
    at time: Timestamp = .unknown,
    flagOwner: MemberID = .none
  ) -> Bool {
    guard flagOwner == .none || !isSetByUser(name) else { return true }
    guard !value.isEmpty || self[name] != nil else { return true }
    let others: [Entry] = entries.filter { $0.name != name }
    guard others.count < Self.countMax, (1...Self.nameBytesMax).contains(name.utf8.count),
      value.utf8.count <= Self.valueBytesMax
    else { return false }
    entries =
      others + [Entry(name: name, value: value, author: author, time: time, flagOwner: flagOwner)]
    advance()
    return true
  }

  /// Makes the members decide again, although no value has changed.
  mutating func advance() { version &+= 1 }
}
