package import MartletBase

/// Decides what one pod of a StatefulSet does with its volume and, if it leads, with the membership. It has no I/O, clock or
/// randomness of its own. README.md in this folder has the rules and their reasons.
package struct PodMachine: Sendable {
  let setName: String
  let ordinal: Int
  /// The time without a leader after which the status offers a recovery.
  let quorumTimeout: Duration
  var random: SeededGenerator

  /// The last start on this volume, and the time of its first attempt.
  private(set) var started: (how: PodAction.Start, since: Duration)?
  /// What the record allowed when it was last read. A member with data starts without the API.
  private var mayStartUnasked = true
  private var isLeaving = false
  /// Since when the pod has had no leader, and the record has had this outage or none.
  private(set) var leaderless: (code: String?, since: Duration)?

  /// After this many quorum timeouts, a pod that cannot join asks for a new admission, whose token is valid.
  private static let joinTimeoutsMax = 10

  package init(setName: String, ordinal: Int, quorumTimeout: Duration, random: SeededGenerator) {
    self.setName = setName
    self.ordinal = ordinal
    self.quorumTimeout = quorumTimeout
    self.random = random
  }

  /// `now` is the time since any fixed moment.
  package mutating func step(_ seen: PodObservation, now: Duration) -> PodAction {
    let (member, volume) = (seen.member, seen.volume)
    if let set = seen.set { isLeaving = set.isLeaving(ordinal) }
    if isLeaving, member.isRemoved, member.isIntact, !volume.hasLeft { return .markAsLeft }
    // Before the pod exits, so that no later outage waits for this volume.
    if isLeaving, volume.hasLeft, var record = seen.set?.record, record.volumes[ordinal] != volume {
      record.report(volume, of: ordinal)
      return .save(record)
    }
    // The others may need this member's vote to remove it.
    if seen.isTerminating, !isLeaving || !member.isRunning { return .exit }
    guard let set = seen.set else {
      leaderless = nil
      let starts = mayStartUnasked && volume.hasData && !member.isRunning && !member.isRemoved
      return starts ? start(.existing, now: now) : .wait
    }
    var record = set.record
    record.report(volume, of: ordinal)
    let allowed = allowedStart(seen, record)
    mayStartUnasked = allowed == .existing
    if member.isRunning, allowed != .existing, allowed != started?.how { return .stop }
    if !member.isRunning, mustSetAside(seen, record, allowed, now: now) {
      started = nil
      return .setAside
    }
    // A record that cannot be written must not keep a member with data from starting.
    if allowed == .existing, started == nil { return start(.existing, now: now) }

    followOutage(seen, set, &record, now: now)
    if let source = requestedSource(seen, set, record), record.generation < .max {
      record.begin(record.generation + 1, .init(source: source, volume: volume.id))
    }
    if record != set.record { return .save(record) }
    if let allowed, !member.isRunning { return start(allowed, now: now) }
    guard let leadership = seen.leadership, allowed == .existing else { return .wait }
    return lead(leadership, set, clusterID: volume.clusterID)
  }

  private mutating func start(_ how: PodAction.Start, now: Duration) -> PodAction {
    if started?.how != how { started = (how, now) }
    return .start(how)
  }

  /// Nil if no member may run on the volume.
  func allowedStart(_ seen: PodObservation, _ record: SetRecord) -> PodAction.Start? {
    let (volume, verdict) = (seen.volume, record.verdicts[ordinal])
    if let founding = record.founding, founding.volume == volume.id,
      volume.generation < record.generation || !volume.hasData
    {
      return .found(founding.source, generation: record.generation)
    }
    guard !seen.member.isRemoved, verdict != .dismissed else { return nil }
    if volume.hasData {
      return record.isSuperseded(volume) || record.isForeign(volume) ? nil : .existing
    }
    guard case .admitted(let token)? = verdict else { return nil }
    return .join(token: token, generation: record.generation)
  }

  private func mustSetAside(
    _ seen: PodObservation,
    _ record: SetRecord,
    _ allowed: PodAction.Start?,
    now: Duration
  ) -> Bool {
    if record.verdicts[ordinal] == .dismissed { return true }
    guard !seen.volume.hasData else { return false }
    // Its ID may have voted, so it must not be used again.
    guard let allowed else { return !seen.volume.isUnused }
    guard case .join = allowed, let started, started.how == allowed else { return false }
    return now - started.since >= quorumTimeout * Self.joinTimeoutsMax
  }

  // MARK: Outages

  /// A pod opens an outage after a quarter of the timeout. The rest is the time that a leader has to delete it.
  private mutating func followOutage(
    _ seen: PodObservation,
    _ set: SetView,
    _ record: inout SetRecord,
    now: Duration
  ) {
    guard seen.member.lacksLeader, !isLeaving else {
      leaderless = nil
      return
    }
    let code = record.outage?.code
    let since = leaderless.flatMap { $0.code == code ? $0.since : nil } ?? now
    leaderless = (code, since)
    // A founder opens the outage itself if it fails.
    let awaitsFounder = record.founder.map { $0 != ordinal && $0 < set.replicas } ?? false
    if code == nil, !awaitsFounder, now - since >= quorumTimeout / 4 {
      record.outage = .init(code: String(random.next() >> 32 | 1 << 31, radix: 16))
    }
    let response = response(seen, record)
    record.outage?.responses[ordinal] = response
  }

  private func response(_ seen: PodObservation, _ record: SetRecord) -> SetRecord.Response {
    if let replica = seen.member.replica { return replica.response }
    // It is the last resort if the generation that superseded it is lost.
    let isFenced = record.isSuperseded(seen.volume) && seen.member.failure == nil
    return isFenced ? .survivor(term: 0, index: 0) : .unusable
  }

  /// The source from which this pod is to begin a generation, if any.
  private func requestedSource(
    _ seen: PodObservation,
    _ set: SetView,
    _ record: SetRecord
  ) -> SetRecord.Source? {
    guard ordinal < set.replicas, seen.member.lacksLeader else { return nil }
    let volume = seen.volume
    if let outage = record.outage {
      let sources: [SetRecord.Source] =
        volume.hasData ? [.survivor] : volume.isUnused ? [.backup, .empty] : []
      let source = sources.first { set.recovery == outage.request($0, ordinal: ordinal) }
      if let source, !record.isForeign(volume) { return source }
    }
    guard ordinal == 0, record.isNew, set.retainedClaims.isEmpty,
      (0..<set.replicas).allSatisfy({ record.volumes[$0]?.isUnused == true })
    else { return nil }
    return set.recovery == SetRecord.Source.backup.rawValue ? .backup : .empty
  }
}

extension SetRecord.Outage {
  /// The value with which an operator requests a recovery.
  func request(_ source: SetRecord.Source, ordinal: Int) -> String {
    source == .survivor ? "pod-\(ordinal)-\(code)" : "\(source.rawValue)-\(code)"
  }
}
