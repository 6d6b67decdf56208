package import MartletBase
package import MartletMVCC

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
  package mutating func newLevel(used: Int, of bytesMax: Int) -> Int? {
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

  /// The oldest revision at which a compaction would bring the store down to half of its quota, or at least below the
  /// first level; nil when none would.
  package static func compactionAdvice(for store: Store, bytesMax: Int) -> Revision? {
    if let revision = store.revision(keeping: bytesMax / 2) { return revision }
    let isEnough = store.statistics.liveSpace < bytesMax / 100 * (levels[0] - returnPercent)
    return isEnough ? store.currentRevision : nil
  }
}
