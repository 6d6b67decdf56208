import Logging
import MartletBase
import MartletLease
import MartletMVCC

/// Decides when to warn that the quota is nearly used up: once at each level, and again only after the use has fallen
/// clearly below it.
package struct SpaceWarnings {
  /// Shares of the quota, in percent.
  package static let levels = [80, 90]
  /// By how many percent the use must fall below a level before that is reported again.
  private static let returnPercent = 5

  /// The highest level that was reported and is still exceeded; 0 for none.
  package private(set) var reported = 0

  package init() {}

  /// Returns the level to report, if the use has newly reached one.
  package mutating func look(used: Int, of bytesMax: Int) -> Int? {
    let percent = Int(Double(used) * 100 / Double(max(1, bytesMax)))
    if percent < reported - Self.returnPercent {
      reported = Self.levels.last { $0 <= percent } ?? 0
      return nil
    }
    guard let level = Self.levels.last(where: { $0 <= percent }), level > reported else {
      return nil
    }
    reported = level
    return level
  }
}

/// What the last warning said, for the metrics.
struct SpaceShortage: Sendable {
  /// The prefixes whose keys take most, the largest first.
  var prefixes: [PrefixSpace]
  /// The revision at which a compaction makes room; nil when none does.
  var compactTo: Revision?
}

/// Looks regularly at how much of its quota the store uses: warns before it is used up, and disarms the alarm NOSPACE
/// when there is room again.
final class SpaceMonitor: Sendable {
  private let task: Task<Void, Never>

  private static let interval = Duration.milliseconds(500)
  /// How many prefixes a warning names.
  private static let prefixesMax = 5

  init(_ member: MemberContext) {
    task = Task {
      var warnings = SpaceWarnings()
      var hasReplayedLog = false
      while !Task.isCancelled {
        member.quota.note(leaseCount: member.leases.count)
        // Alarms may be raised or disarmed by entries that were in the log at the start.
        if !hasReplayedLog, await member.local.waitUntilUpToDate() {
          hasReplayedLog = true
          member.quota.inheritAlarms(member)
        }
        if hasReplayedLog { member.quota.reviewAlarms(member) }
        if let bytesMax = member.quota.bytesMax {
          let before = warnings.reported
          if let level = warnings.look(used: member.quota.bytesUsed, of: bytesMax) {
            member.readers.submit { _ in Self.warn(member, level, bytesMax) }
          } else if warnings.reported < before {
            member.quota.publish(nil)
          }
        }
        try? await Task.sleep(for: Self.interval)
      }
    }
  }

  func cancel() {
    task.cancel()
  }

  /// Says what takes the space, and what a compaction would free. Runs on a thread of the reader pool, since it looks at
  /// all keys.
  private static func warn(_ member: MemberContext, _ level: Int, _ bytesMax: Int) {
    let prefixes = Array(member.store.spaceByPrefix().prefix(prefixesMax))
    let revision = compactionAdvice(member.store, bytesMax)
    member.quota.publish(SpaceShortage(prefixes: prefixes, compactTo: revision))
    let statistics = member.store.statistics
    var metadata: Logger.Metadata = [
      "quota": "\(bytesMax)", "live": "\(statistics.liveSpace)",
      "history": "\(statistics.historySpace)",
      "prefixes": .array(
        prefixes.map { prefix in
          [
            "prefix": "\(String(decoding: prefix.prefix, as: UTF8.self))",
            "live": "\(prefix.live)", "history": "\(prefix.history)",
          ]
        }
      ),
    ]
    let advice: String
    if let revision {
      metadata["compactTo"] = "\(revision)"
      advice = "a compaction makes room"
    } else {
      advice = "nearly all of it is live: delete keys or raise --quota-backend-bytes"
    }
    member.logger.warning("the store uses \(level) % of its quota; \(advice)", metadata: metadata)
  }

  /// The oldest revision at which a compaction would bring the store down to half of its quota, or at least below the
  /// first warning; nil when none would.
  static func compactionAdvice(_ store: Store, _ bytesMax: Int) -> Revision? {
    if let revision = store.revision(keeping: bytesMax / 2) { return revision }
    let isEnough = store.statistics.liveSpace < bytesMax / 100 * (SpaceWarnings.levels[0] - 5)
    return isEnough ? store.currentRevision : nil
  }
}
