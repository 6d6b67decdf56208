import MartletBase
import MartletInternalProto
import MartletLease
import MartletProto
import MartletRaft

/// Decides, at the leader, when leases expire and when their remaining time is checkpointed. Times are in nanoseconds.
struct LeaseMaintenance {
  typealias Request = Etcdserverpb.LeaseMaintenanceRequest

  /// The most leases in one entry, and the number of their keys after which no more leases are added.
  /// They are bounded since an entry is applied with the store's lock held.
  private static let leasesMax = 500
  private static let keysMax = 500

  private let leases: LeaseRegistry
  /// `ReplicaConfiguration.leaseExtensionNanoseconds`, which is an election timeout.
  private let period: UInt64
  private let ticksPerSecond: Int
  /// The term in which this member leads and decides about leases; nil when it does not.
  private(set) var term: Term?
  /// The entry with the revocations that were proposed last. No others are proposed until it is
  /// applied.
  private var revocation = LogIndex.zero
  /// Whether Raft has refused a proposal of revocations; the next attempt follows the next tick.
  private var waitsForTick = false
  /// The clock at the last tick.
  private var lastTick: UInt64 = 0
  private var probe = RenewalProbe()

  init(_ leases: LeaseRegistry, _ configuration: ReplicaConfiguration) {
    self.leases = leases
    period = configuration.leaseExtensionNanoseconds
    ticksPerSecond = configuration.ticksPerSecond
  }

  /// Takes the leases over for `leadingTerm`, or gives them up if it is nil.
  mutating func lead(in leadingTerm: Term?, now: UInt64) {
    guard term != leadingTerm else { return }
    if term != nil {
      revocation = .zero
      probe = RenewalProbe()
      leases.demote()
    }
    term = leadingTerm
    if term != nil { leases.promote(now: now, extensionNanoseconds: period) }
  }

  mutating func tick(now: UInt64, isLeading: Bool) {
    let elapsed = now - min(lastTick, now)
    lastTick = now
    waitsForTick = false
    // After a pause of the process or of this thread, renewals may still wait to be read.
    if isLeading, elapsed > period { leases.hold(until: now + period) }
  }

  // MARK: Probing renewals

  /// Probing begins two election timeouts before a lease is due, so that a failure shortly before its expiry is noticed too.
  func needsProbe(now: UInt64) -> Bool { !probe.isRunning && leases.hasDue(now: now + 2 * period) }

  mutating func beginProbe(context: UInt64, now: UInt64) { probe.begin(context: context, now: now) }

  mutating func confirm(_ responses: [ReadState]) { probe.confirm(responses) }

  /// Postpones all expiry if a renewal could not have been confirmed. `writeTicks` is the duration of a log write.
  mutating func reviewProbe(applied: LogIndex, now: UInt64, writeTicks: Int) {
    // A renewal needs its quorum within an election timeout, and may have begun a little before the probe.
    let timeout = period / 4 * 3
    // An entry waits for the sync in progress, and then for its own.
    let diskTime = UInt64(2 * writeTicks * 1_000_000_000 / ticksPerSecond)
    if probe.review(applied: applied, now: now, timeout: timeout, diskTime: diskTime) {
      // Clients keep an election timeout to repeat their renewals, even if the next attempt only just succeeds.
      leases.hold(until: now + 2 * period)
    }
  }

  // MARK: Expiry

  /// The start of the last successful probe. In a cluster of several members, only a lease that had expired by then is revoked.
  var confirmedTime: UInt64 { probe.confirmedTime }

  func mayProposeExpiry(applied: LogIndex) -> Bool { !waitsForTick && revocation <= applied }

  /// The revocation of the next batch of leases that had expired at `time`; nil if there are none. The caller must report
  /// the outcome of its proposal.
  func takeExpiry(at time: UInt64, applied: LogIndex) -> Request? {
    let expired = leases.takeExpired(now: time, leasesMax: Self.leasesMax, keysMax: Self.keysMax)
    guard !expired.isEmpty else { return nil }
    var request = Request()
    request.expired = expired.map(\.rawValue)
    request.appliedIndex = applied.rawValue
    return request
  }

  mutating func noteExpiryProposed(at index: LogIndex) { revocation = index }

  mutating func noteExpiryRefused(_ request: Request) {
    leases.requeue(request.expired.map { LeaseID($0) })
    waitsForTick = true
  }

  // MARK: Checkpoints

  /// The checkpoints that are due at this tick, or those of all leases if `isLast`. They keep a change of leader or a
  /// restart from resetting a long lease to its full time to live.
  func takeCheckpoints(now: UInt64, applied: LogIndex, isLast: Bool) -> [Request] {
    let ticks = Int(LeaseRegistry.checkpointSeconds) * ticksPerSecond
    let slotCount = isLast ? leases.slotCount : leases.slotCount / ticks + 1
    let due = leases.takeCheckpoints(now: now, slotCount: slotCount, isLast: isLast)
    return stride(from: 0, to: due.count, by: Self.leasesMax).map { start in
      var request = Request()
      request.appliedIndex = applied.rawValue
      request.checkpoints = due[start...].prefix(Self.leasesMax).map {
        Etcdserverpb.LeaseCheckpoint(id: $0.lease.rawValue, remainingTTL: $0.remainingSeconds)
      }
      return request
    }
  }

  func noteCheckpointsRefused(_ requests: ArraySlice<Request>) {
    let refused = requests.flatMap(\.checkpoints)
    leases.requeue(checkpoints: refused.map { (LeaseID($0.id), $0.remainingTTL) })
  }
}
