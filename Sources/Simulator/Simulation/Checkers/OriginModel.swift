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

  /// The newest revision at `time` in a store that is at `current` and compacted at `compacted`.
  func revision(at time: Timestamp, current: Int64, compacted: Int64) -> Revision? {
    let found = byRevision[...Int(current)].lastIndex { $0.map { $0.time <= time } ?? false }
    return found.flatMap { $0 >= compacted ? Revision(Int64($0)) : nil }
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
    let compacted = store.compactedRevision.rawValue
    for time in [time, Timestamp(milliseconds: time.milliseconds - 1)] {
      let expected = model.revision(at: time, current: current, compacted: compacted)
      let found: Revision? = try store.revision(at: time).revision
      guard found == expected || isCompactedAway(after: expected, through: found) else {
        let texts = [found, expected].map { $0.map { "\($0)" } ?? "none" }
        throw Violation(.origin, "\(node.name) finds \(texts[0]) for \(time), not \(texts[1])")
      }
    }
  }

  /// Whether compactions of ranges have removed all changes of these revisions, so that the store cannot tell them apart.
  private func isCompactedAway(after first: Revision?, through last: Revision?) -> Bool {
    guard let first, let last, first < last, !store.rangeCompactions.all.isEmpty else {
      return false
    }
    return !simulation.oracle.events.contains { event in
      event.main > first.rawValue && event.main <= last.rawValue
        && event.key.withUnsafeBytes { store.hasChange(of: $0, at: Revision(event.main)) }
    }
  }
}
