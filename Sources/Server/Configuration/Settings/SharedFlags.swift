package import MartletBase
package import MartletReplica

/// Decides which flags of a managed cluster's voters become its settings. It has no I/O.
///
/// A member that joins, a restored one and a promoted standby have none of these flags. With the defaults, they would
/// discard history and backups that the cluster has kept, or find its store too large.
package struct SharedFlags: Sendable {
  package struct Change: Equatable, Sendable {
    package var setting: ClusterSetting
    /// Empty to unset the setting.
    package var value: String
    /// See `SettingTable.Entry.flagOwner`.
    package var owner: MemberID
  }

  package static let settings: [ClusterSetting] = [
    .quotaBackendBytes, .autoCompactionRetention, .autoCompactionMode, .backupRetention,
  ]

  private let flags: [MemberID: [ClusterSetting: String]]

  /// `flags` has an entry for every voter.
  package init(_ flags: [MemberID: [ClusterSetting: String]]) {
    self.flags = flags
  }

  package func changes(to table: SettingTable) -> [Change] {
    Self.settings.compactMap { change(of: $0, in: table) }
  }

  private func change(of setting: ClusterSetting, in table: SettingTable) -> Change? {
    guard !table.isSetByUser(setting.name) else { return nil }
    let given: [MemberID: String] = flags.compactMapValues { $0[setting] }
    let values = Set(given.values)
    guard values.count <= 1 else { return nil }
    let owner: MemberID = table.flagOwner(of: setting.name)
    guard let value = values.first, let first = given.keys.min() else {
      // A value ends when its owner drops the flag, but outlives an owner that has left.
      return flags[owner] == nil ? nil : Change(setting: setting, value: "", owner: owner)
    }
    if given[owner] != nil {
      return value == table[setting.name]
        ? nil : Change(setting: setting, value: value, owner: owner)
    }
    // Otherwise the flag of one newcomer could change the values of all.
    return given.count == flags.count ? Change(setting: setting, value: value, owner: first) : nil
  }
}
