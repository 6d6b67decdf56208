package import MartletBase
import MartletInjection
import MartletLease
import MartletProto
import MartletRaft

// Proposes the revocations and checkpoints that `LeaseMaintenance` asks for.
extension ReplicaMachine {
  /// Begins or ceases to decide when leases expire, as this member gains or loses leadership.
  ///
  /// It begins once an entry of its own term is applied. Everything that earlier leaders committed is
  /// applied then too, so no earlier revocation can end a lease that this member has renewed.
  func updateLeaseLeadership() {
    let isLeading = status.role == .leader && applied.term == raft.term
    leaseMaintenance.lead(in: isLeading ? raft.term : nil, now: now)
  }

  /// Whether this member leads in the term in which it took the leases over. A message may have ended
  /// its leadership since the last turn. Revocations would then go to the new leader, which may have
  /// renewed the leases since.
  private var decidesAboutLeases: Bool {
    leaseMaintenance.term == raft.term && raft.role == .leader
  }

  /// Called with each tick, and after each turn's entries are applied.
  func reviewRenewalProbe() {
    let writeTicks = logWrites.pace.writeTicks
    leaseMaintenance.reviewProbe(applied: applied.index, now: now, writeTicks: writeTicks)
  }

  /// Proposes checkpoints and revocations that are due. Called with each tick.
  func maintainLeases() {
    let isLeading = decidesAboutLeases
    leaseMaintenance.tick(now: now, isLeading: isLeading)
    guard isLeading else { return }
    reviewRenewalProbe()
    if needsConfirmation, leaseMaintenance.needsProbe(now: now) {
      let context = reads.takeNumber()
      leaseMaintenance.beginProbe(context: context, now: now)
      raft.requestReadIndex(context)
    }
    propose(leaseMaintenance.takeCheckpoints(now: now, applied: applied.index, isLast: false))
    proposeExpiry()
  }

  /// The renewals in a single-member cluster need no confirmation.
  private var needsConfirmation: Bool {
    !status.readsAreLocal && !InjectedBug.expiryUnconfirmed.isOn
  }

  /// The time up to which leases count as expired.
  private var expiryTime: UInt64 { needsConfirmation ? leaseMaintenance.confirmedTime : now }

  /// Whether `proposeExpiry` would propose revocations now.
  package var hasExpiryToPropose: Bool {
    // Nothing is revoked while there is a corruption alarm or this member's disk hangs. Until that
    // ends, leases may still be renewed.
    decidesAboutLeases && leaseMaintenance.mayProposeExpiry(applied: applied.index)
      && !tables.alarms.hasCorruption && !isDiskStalled && !raft.isClosed
      && leases.hasDue(now: expiryTime)
  }

  /// Proposes to revoke the next batch of expired leases. The owner calls it before a turn, so that other
  /// proposals are handled between two batches.
  package func proposeExpiry() {
    guard hasExpiryToPropose,
      let request = leaseMaintenance.takeExpiry(at: expiryTime, applied: applied.index)
    else { return }
    if propose(.leaseMaintenance, request.encoded()) {
      leaseMaintenance.noteExpiryProposed(at: raft.lastIndex)
    } else {
      leaseMaintenance.noteExpiryRefused(request)
    }
  }

  /// Proposes checkpoints of the remaining time of all leases if this member leads, since it is about
  /// to stop and the next leader needs them. Returns the entry through which the log holds them; nil
  /// when there is nothing to write.
  package func checkpointAllLeases() -> LogIndex? {
    guard decidesAboutLeases, !tables.alarms.hasCorruption, !isDiskStalled else { return nil }
    let due = leaseMaintenance.takeCheckpoints(now: now, applied: applied.index, isLast: true)
    propose(due)
    return due.isEmpty ? nil : raft.lastIndex
  }

  private func propose(_ checkpoints: [LeaseMaintenance.Request]) {
    for (place, request) in checkpoints.enumerated() {
      guard propose(.leaseMaintenance, request.encoded()) else {
        return leaseMaintenance.noteCheckpointsRefused(checkpoints[place...])
      }
    }
  }
}
