package import MartletBase
import MartletLease
import MartletProto
import MartletRaft

/// A leader's state for the expiry and the checkpoints of leases.
struct LeaseMaintenance {
  /// The term in which this member leads and decides about leases; nil when it does not.
  fileprivate var term: Term?
  /// The entry with the revocations that were proposed last. No others are proposed until it is
  /// applied.
  fileprivate var revocation = LogIndex.zero
  /// Whether Raft has refused a proposal of revocations; the next attempt follows the next tick.
  fileprivate var waitsForTick = false
  /// The clock at the last tick.
  fileprivate var lastTick: UInt64 = 0

  /// The most leases in one entry, and the number of their keys after which no more leases are added.
  /// They are bounded since an entry is applied with the store's lock held.
  fileprivate static let leasesMax = 500
  fileprivate static let keysMax = 500
}

// How the leader lets leases expire.
extension ReplicaMachine {
  /// Begins or ceases to decide when leases expire, as this member gains or loses leadership.
  ///
  /// It begins once an entry of its own term is applied. Everything that earlier leaders committed is
  /// applied then too, so no earlier revocation can end a lease that this member has renewed.
  func updateLeaseLeadership() {
    let isLeading = status.role == .leader && applied.term == raft.term
    if let term = leaseMaintenance.term, !isLeading || term != raft.term {
      leaseMaintenance.term = nil
      leaseMaintenance.revocation = .zero
      leases.demote()
    }
    if isLeading && leaseMaintenance.term == nil {
      leaseMaintenance.term = raft.term
      leases.promote(
        now: now,
        extensionNanoseconds: configuration.leaseExtensionNanoseconds
      )
    }
  }

  /// Proposes checkpoints and revocations that are due. Called with each tick.
  func maintainLeases() {
    let away = now - min(leaseMaintenance.lastTick, now)
    leaseMaintenance.lastTick = now
    leaseMaintenance.waitsForTick = false
    guard decidesAboutLeases else { return }
    if away > configuration.leaseExtensionNanoseconds {
      // The process or this thread was paused, and renewals may still wait to be read.
      leases.hold(until: now + configuration.leaseExtensionNanoseconds)
    }
    // Long leases get a checkpoint of their remaining time now and then, so that a change of leader or a
    // restart does not give them all of their time again.
    let ticks = Int(LeaseRegistry.checkpointSeconds) * configuration.ticksPerSecond
    propose(leases.takeCheckpoints(now: now, slotCount: leases.slotCount / ticks + 1))
    proposeExpiry()
  }

  /// Whether expired leases wait for `proposeExpiry` and it would do something for them now.
  package var hasExpiryToPropose: Bool {
    // Nothing is revoked while there is a corruption alarm or this member's disk hangs. Until that
    // ends, leases may still be renewed.
    decidesAboutLeases && !leaseMaintenance.waitsForTick
      && leaseMaintenance.revocation <= applied.index
      && !tables.alarms.hasCorruption && !isDiskStalled
      && leases.hasDue(now: now)
  }

  /// Whether this member leads in the term in which it took the leases over. A message may have ended
  /// its leadership since the last turn. Revocations would then go to the new leader, which may have
  /// renewed the leases since.
  private var decidesAboutLeases: Bool {
    leaseMaintenance.term == raft.term && raft.role == .leader
  }

  /// Proposes to end leases that have expired, one batch after the other. The owner calls it before a
  /// turn, so that other proposals are handled between two batches.
  package func proposeExpiry() {
    guard hasExpiryToPropose else { return }
    let expired = leases.takeExpired(
      now: now,
      leasesMax: LeaseMaintenance.leasesMax,
      keysMax: LeaseMaintenance.keysMax
    )
    guard !expired.isEmpty else { return }
    var request = Etcdserverpb.LeaseMaintenanceRequest()
    request.expired = expired.map(\.rawValue)
    request.appliedIndex = applied.index.rawValue
    if propose(.leaseMaintenance, request.encoded()) {
      leaseMaintenance.revocation = raft.lastIndex
    } else {
      leases.requeue(expired)
      leaseMaintenance.waitsForTick = true
    }
  }

  /// Proposes checkpoints of the remaining time of all leases if this member leads, since it is about
  /// to stop and the next leader needs them. Returns the entry through which the log holds them; nil
  /// when there is nothing to write.
  package func checkpointAllLeases() -> LogIndex? {
    guard decidesAboutLeases, !tables.alarms.hasCorruption, !isDiskStalled else { return nil }
    let due = leases.takeCheckpoints(now: now, slotCount: leases.slotCount, isLast: true)
    propose(due)
    return due.isEmpty ? nil : raft.lastIndex
  }

  private func propose(_ checkpoints: [(lease: LeaseID, remainingSeconds: Int64)]) {
    for start in stride(from: 0, to: checkpoints.count, by: LeaseMaintenance.leasesMax) {
      var request = Etcdserverpb.LeaseMaintenanceRequest()
      request.appliedIndex = applied.index.rawValue
      request.checkpoints = checkpoints[start...].prefix(LeaseMaintenance.leasesMax).map {
        Etcdserverpb.LeaseCheckpoint(id: $0.lease.rawValue, remainingTTL: $0.remainingSeconds)
      }
      guard propose(.leaseMaintenance, request.encoded()) else {
        return leases.requeue(checkpoints: Array(checkpoints[start...]))
      }
    }
  }
}
