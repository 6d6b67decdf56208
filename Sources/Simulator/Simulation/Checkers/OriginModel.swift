import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletProto
import MartletReplica
import MartletStorage

/// The time and author that each revision must have.
struct OriginModel {
  /// By revision; nil for the revisions before the first stamp.
  private(set) var byRevision: [RevisionOrigin?] = [nil, nil]
  /// How many stamps were earlier than one before them.
  private(set) var lateStampCount = 0
  private var clock = Timestamp.unknown

  /// Notes an applied request, after which the store has `revision`.
  mutating func note(
    _ request: Etcdserverpb.InternalRaftRequest,
    stamp: Timestamp,
    through revision: Int64
  ) {
    if stamp != .unknown, stamp < clock { lateStampCount += 1 }
    clock = max(clock, stamp)
    let origin = RevisionOrigin(
      time: clock,
      author: Array((request.header?.username ?? "").utf8),
      isExpiry: request.leaseMaintenance != nil
    )
    while byRevision.count <= revision { byRevision.append(clock == .unknown ? nil : origin) }
  }

  /// The newest revision at `time` in a store that is at `current`.
  func revision(at time: Timestamp, current: Int64) -> Revision? {
    let found = byRevision[...Int(current)].lastIndex { $0.map { $0.time <= time } ?? false }
    return found.map { Revision(Int64($0)) }
  }
}

extension SimulatedMember {
  /// Compares the origins of the stored changes after revision `previous` with the model, and searches for the time of one.
  func checkOrigins(after previous: Int64) throws {
    guard simulation.originPlan != nil, !machine.isBroken, store.damage.error == nil else { return }
    let model = simulation.oracle.origins
    let current = store.currentRevision.rawValue
    let stored = simulation.oracle.events.reversed().prefix { $0.main > previous }.filter { event in
      event.key.withUnsafeBytes { store.hasChange(of: $0, at: Revision(event.main)) }
    }
    let revisions = stored.map { Revision($0.main) }
    guard let origins = try? store.origins(of: revisions) else {
      throw Violation(.origin, "\(node.name) cannot read the origins of \(revisions)")
    }
    var later = Timestamp(milliseconds: .max)
    for revision in revisions {
      let origin = origins[revision]
      let expected = model.byRevision[Int(revision.rawValue)]
      let time = origin?.time ?? .unknown
      guard origin == expected, time <= later else {
        let texts = [origin, expected].map { $0.map { "\($0)" } ?? "none" }
        throw Violation(.origin, "\(node.name) at \(revision) has \(texts[0]), not \(texts[1])")
      }
      later = time
    }
    simulation.count(.comparedOrigins, origins.count)
    guard !revisions.isEmpty, let time = origins[revisions[revisions.count / 2]]?.time else {
      return
    }
    for time in [time, Timestamp(milliseconds: time.milliseconds - 1)] {
      let newest: Revision? = model.revision(at: time, current: current)
      let expected: Revision? = newest.flatMap { $0 >= store.compactedRevision ? $0 : nil }
      let found: Revision? = try store.revision(at: time).revision
      guard found == expected || isCompactedAway(after: newest, through: found) else {
        let texts = [found, expected].map { $0.map { "\($0)" } ?? "none" }
        throw Violation(.origin, "\(node.name) finds \(texts[0]) for \(time), not \(texts[1])")
      }
    }
  }

  /// Whether these revisions have changed only keys whose ranges are compacted beyond them. A read of `last` then fails, or has the
  /// result of `first`.
  private func isCompactedAway(after first: Revision?, through last: Revision?) -> Bool {
    guard let first, let last, first < last else { return false }
    return simulation.oracle.events.allSatisfy { event in
      event.main <= first.rawValue || event.main > last.rawValue
        || oldestRevision(of: Etcdserverpb.RangeRequest(key: event.key)) > last.rawValue
    }
  }
}
