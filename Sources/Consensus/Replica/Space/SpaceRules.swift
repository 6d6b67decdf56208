import MartletBase
import MartletMVCC

/// A member's quota and automatic compaction, which follow from its flags and the cluster's settings.
package struct SpaceRules: Equatable, Sendable {
  /// Nil when there is no limit.
  package var quotaBytes: Int?
  /// Nil when automatic compaction is disabled.
  package var compaction: CompactionPolicy.Mode?

  /// A memtable is limited to the quota divided by this number, unless that is very small.
  private static let memtablesPerQuota = 16
  /// Applying waits for the flusher when this many memtables are in memory. A late flusher writes
  /// them all at once, and the file of a small store must not grow by more.
  private static let memtablesInBacklog = 2

  package init(quotaBytes: Int?, compaction: CompactionPolicy.Mode?) {
    self.quotaBytes = quotaBytes
    self.compaction = compaction
  }

  /// Whether a voter with these rules would at once compact, or raise NOSPACE for, a store that fits the cluster's
  /// `quotaBytes` better. Nil is no limit.
  package func restricts(bytesUsed: Int, quotaBytes cluster: Int?) -> Bool {
    guard let quotaBytes, quotaBytes < cluster ?? .max else { return false }
    // From this share on, `CompactionPolicy` may let a leader discard history of any age.
    return bytesUsed > quotaBytes / 2
  }

  /// Unflushed data must not be a large fraction of a small store's quota.
  func unflushedBytesMax(_ configuration: ReplicaConfiguration) -> (memtable: Int, backlog: Int) {
    let memtable = configuration.memtableBytesMax
    let backlog = configuration.storageBacklogBytesMax
    guard let quotaBytes else { return (memtable, backlog) }
    let share: Int = max(quotaBytes / Self.memtablesPerQuota, MemoryPlan.memtableBytesMin)
    return (min(memtable, share), min(backlog, share * Self.memtablesInBacklog))
  }
}

extension ReplicaCall where Response == Int {
  /// The space that the pairs and their history take.
  package static func bytesUsed() -> Self {
    Self { $0.store.statistics.liveSpace + $0.store.statistics.historySpace }
  }
}

extension ReplicaMachine {
  /// Calls `rules` now, and in each turn that has changed the settings. No other thread is involved, so a member that
  /// receives a snapshot never compacts it under an earlier quota.
  package func followSettings(with rules: @escaping (SettingTable) -> SpaceRules) {
    spaceRules = rules
    adopt(rules(tables.settings))
  }

  func updateSpaceRules() {
    guard tables.settings.version != spaceRulesVersion, let spaceRules else { return }
    adopt(spaceRules(tables.settings))
  }

  private func adopt(_ rules: SpaceRules) {
    spaceRulesVersion = tables.settings.version
    unflushedBytesMax = rules.unflushedBytesMax(configuration)
    space.prefixPolicy = PrefixCompactionPolicy(rules)
    // A new policy has no samples, and waits for a whole period.
    guard rules.compaction != compactionPolicy?.mode else { return }
    compactionPolicy = rules.compaction.map { CompactionPolicy($0) }
  }
}
