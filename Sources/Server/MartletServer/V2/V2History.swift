import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletReplica
import MartletServices
import MartletV2Keys
import Synchronization

/// Limits the history of v2 keys with range compactions, which leave the history of other keys alone. Thread-safe.
///
/// The member that receives a v2 write checks the limit first, so writers cannot outrun the compactions.
final class V2History: Sendable {
  private let member: MemberContext
  private let key: [UInt8]
  private let end: [UInt8]
  /// Set while a request compacts. Concurrent requests wait for it.
  private let isCompacting = Atomic<Bool>(false)
  /// The last change of a v2 key before the store's latest compaction, which takes a scan to find.
  private let lastChange = Mutex<(compacted: Revision, change: Revision)?>(nil)

  /// The history may take a quarter of the space that the other data leaves in the quota, within these bounds. A
  /// compaction removes the older half.
  private static let limitBounds = (16 << 10)...(64 << 20)
  /// How long to wait until a compaction is applied.
  private static let timeout = Duration.seconds(2)

  init(_ member: MemberContext, layout: KeyLayout) {
    self.member = member
    (key, end) = layout.everything
    member.store.trackCompactedChanges(key: key, end: end)
  }

  var isExcessive: Bool { excess != nil }

  /// The last compaction of the v2 keys, if the store accounts for their history.
  private var lastCompaction: RangeCompaction? {
    member.store.rangeCompactions.all.last { $0.key == key && $0.end == end }
  }

  /// Nil while the history is within its limit. Before the first compaction, the history of all keys counts.
  private var excess: (limit: Int, isAccounted: Bool)? {
    let isAccounted = lastCompaction != nil
    let store = member.store
    let history = isAccounted ? store.rangeCompactions.historySpace : store.statistics.historySpace
    let bounds = Self.limitBounds
    guard history > bounds.lowerBound else { return nil }
    let quota = member.quota
    let available = quota.bytesMax.map { $0 - max(0, quota.bytesUsed - history) } ?? .max
    let limit = min(max(available / 4, bounds.lowerBound), bounds.upperBound)
    return history > limit ? (limit, isAccounted) : nil
  }

  /// See `V2Host.resumptionIndex`.
  func resumptionIndex(from first: Int64) -> Int64? {
    let compacted = member.store.compactedRevision
    let oldest: Int64 =
      member.store.rangeCompactions.all.filter(concernsV2).map(\.revision).max() ?? 0
    guard first < compacted.rawValue, first >= oldest else { return nil }
    let known = lastChange.withLock { $0?.compacted == compacted ? $0?.change : nil }
    guard let change = known ?? member.store.lastTrackedChange(before: compacted) else {
      return nil
    }
    lastChange.withLock { $0 = (compacted, change) }
    return change.rawValue < first ? compacted.rawValue : nil
  }

  /// A restore may have reverted any key. Other ranges are limited prefixes.
  private func concernsV2(_ range: RangeCompaction) -> Bool {
    range.key == RevisionRaise.markerKey
      || (range.key.lexicographicallyPrecedes(end) && key.lexicographicallyPrecedes(range.end))
  }

  /// Compacts if the history exceeds its limit. After a failure, the next write tries again.
  func limit() async {
    guard isExcessive else { return }
    guard !isCompacting.exchange(true, ordering: .acquiring) else {
      _ = await member.status.wait(atMost: Self.timeout) { [self] in !isExcessive }
      return
    }
    defer { isCompacting.store(false, ordering: .releasing) }
    // Revision 0 removes nothing. It makes the store account for the v2 keys separately.
    if excess?.isAccounted == false, await !compact(at: 0) { return }
    guard let limit = excess?.limit else { return }
    _ = await compact(at: member.store.revision(keepingRangeHistory: limit / 2).rawValue)
  }

  /// Returns whether the compaction was applied in time.
  func compact(at revision: Int64) async -> Bool {
    let request = Etcdserverpb.RangeRequest(key: key, rangeEnd: end, revision: revision)
    guard member.local.proposeOwn(.rangeCompaction, request) else { return false }
    return await member.status.wait(atMost: Self.timeout) { [self] in
      (lastCompaction?.revision ?? -1) >= revision
    }
  }
}
