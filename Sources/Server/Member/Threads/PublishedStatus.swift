package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletReplica
import MartletStartRules
package import MartletThreads
import Synchronization

/// The replica's status as of its last turn and its replicated tables, for other threads.
package final class PublishedStatus: Sendable {
  private struct Waiter: Sendable {
    let isReached: @Sendable () -> Bool
    let outcome = OneShot<Bool>()
  }

  private let status = Mutex<(current: ReplicaStatus, waiters: [Waiter])>((ReplicaStatus(), []))
  private let tables: Mutex<ReplicatedTables>
  private let tableSignal = ChangeSignal()
  private let leaderSignal = ChangeSignal()
  /// Users and roles.
  package let auth: PublishedAuth
  package let integrity: IntegrityStatus
  package let role: MemberRole
  package let progress: PublishedProgress
  /// See `MemberFiles.standbyMembers`.
  private let standbyMembers: MemberTable?
  private let removalNotices: Mutex<RemovalNotices>
  private let term = Atomic<UInt64>(0)
  private let localReads = Atomic<Bool>(false)
  private let leader = Atomic<Bool>(false)
  private let callsRestricted = Atomic<Bool>(false)
  private let learner = Atomic<Bool>(false)
  private let leaderSinceNanoseconds = Atomic<UInt64>(0)
  private let leaderlessSinceNanoseconds = Atomic<UInt64>(0)
  private let corrupt = Atomic<Bool>(false)

  init(
    _ tables: ReplicatedTables,
    integrity: IntegrityStatus = IntegrityStatus(),
    standbyMembers: MemberTable? = nil,
    electionTimeout: Duration
  ) {
    progress = PublishedProgress(electionTimeout: electionTimeout)
    removalNotices = Mutex(RemovalNotices(electionTimeout: electionTimeout))
    self.standbyMembers = standbyMembers
    role = standbyMembers == nil ? .member : .standby
    self.integrity = integrity
    self.tables = Mutex(tables)
    auth = PublishedAuth(tables.auth)
  }

  /// The current term, for response headers.
  package var raftTerm: Term { Term(term.load(ordering: .acquiring)) }

  /// See `ReplicaStatus.readsAreLocal`. It is loaded with acquire ordering: a reader that sees true also sees
  /// every batch that the replica had published before.
  package var readsAreLocal: Bool { localReads.load(ordering: .acquiring) }

  /// Whether the member must ask a quorum before it relies on its users, leases or member list. The only voter need not,
  /// and a standby cannot.
  package var needsReadConfirmation: Bool { !readsAreLocal && role.canConfirmReads }

  package var hasLeader: Bool { leader.load(ordering: .acquiring) }

  /// Whether some calls must be rejected, because there is no leader, or this member lags or is a learner.
  package var restrictsCalls: Bool {
    callsRestricted.load(ordering: .acquiring) || progress.isLagging
  }

  /// Whether this member is a learner that serves only few calls. False for a read replica.
  package var isLearner: Bool { learner.load(ordering: .acquiring) }

  /// When this member first heard of the current leader, or of the last one when there is none.
  package var leaderSince: MonotonicTime {
    MonotonicTime(nanoseconds: leaderSinceNanoseconds.load(ordering: .acquiring))
  }

  /// When the last leader was lost; zero when none was lost yet.
  package var leaderlessSince: MonotonicTime {
    MonotonicTime(nanoseconds: leaderlessSinceNanoseconds.load(ordering: .acquiring))
  }

  /// See `ReplicaStatus.isCorrupt`.
  package var isCorrupt: Bool { corrupt.load(ordering: .acquiring) || integrity.isUntrusted }

  package var current: ReplicaStatus { status.withLock { $0.current } }

  package var memberList: MemberTable { standbyMembers ?? tables.withLock { $0.members } }

  /// At a standby, the members of its primary.
  package var replicatedMembers: MemberTable { tables.withLock { $0.members } }

  var replicatedTables: ReplicatedTables { tables.withLock { $0 } }

  /// Yields at once, and after the replicated tables have changed. Changes that its one reader has missed are merged.
  package var tableChanges: AsyncStream<Void> { tableSignal.changes }

  /// Likewise after a leader was elected or lost.
  package var leaderChanges: AsyncStream<Void> { leaderSignal.changes }

  package var credentials: Martletpb.CredentialTable { tables.withLock { $0.credentials } }

  /// The alarms that are raised.
  package var alarms: AlarmTable { tables.withLock { $0.alarms } }

  package var backupRecord: Martletpb.BackupRecord? { tables.withLock { $0.backup } }

  package var settings: SettingTable { tables.withLock { $0.settings } }

  /// The settings with `ReplicatedTables.isBackupPaused`, as of one entry.
  package var settingState: (table: SettingTable, isBackupPaused: Bool) {
    tables.withLock { ($0.settings, $0.isBackupPaused) }
  }

  package var featureLevel: FeatureLevel { tables.withLock { $0.featureLevel } }

  package var setbacks: ClockSetbacks { tables.withLock { $0.setbacks } }

  /// The downgrade in progress, if there is one.
  package var downgrade: DowngradeJob? { tables.withLock { $0.downgrade } }

  /// Whether the data comes from an etcd, and the entry `baseline` has not been applied yet.
  package var awaitsBaseline: Bool { tables.withLock { !$0.isComparable } }

  /// Whether this member was removed, as `peer` says.
  func believesRemoval(by peer: MemberID) -> Bool {
    let leader: MemberID = current.leader
    let now: Duration = .nanoseconds(MonotonicTime.now.nanoseconds)
    return removalNotices.withLock { $0.believes(peer, leader: leader, now: now) }
  }

  /// Called by the replica after each turn.
  func publish(_ new: ReplicaStatus) {
    let (old, hasWaiters) = status.withLock { status in
      defer { status.current = new }
      return (status.current, !status.waiters.isEmpty)
    }
    let isNewLeader =
      new.leader != .none && (new.leader != old.leader || new.term != old.term)
    let isLeaderLost = new.leader == .none && old.leader != .none
    // Readers combine these values: one that sees no leader must also see when it was lost.
    if isLeaderLost {
      leaderlessSinceNanoseconds.store(MonotonicTime.now.nanoseconds, ordering: .releasing)
    }
    if isNewLeader {
      leaderSinceNanoseconds.store(MonotonicTime.now.nanoseconds, ordering: .releasing)
    }
    let isLearner = new.isLearner && !new.isReadReplica
    learner.store(isLearner, ordering: .releasing)
    callsRestricted.store(isLearner || new.leader == .none, ordering: .releasing)
    term.store(new.term.rawValue, ordering: .releasing)
    leader.store(new.leader != .none, ordering: .releasing)
    corrupt.store(new.isCorrupt, ordering: .releasing)
    localReads.store(new.readsAreLocal, ordering: .releasing)
    if isNewLeader || isLeaderLost { leaderSignal.notify() }
    if hasWaiters { askWaiters() }
  }

  /// Suspends until `isReached` returns true. It is asked now and after each turn of the replica. Returns false when
  /// that takes longer than `patience`, or when the task is cancelled.
  package func wait(
    atMost patience: Duration,
    until isReached: @escaping @Sendable () -> Bool
  ) async -> Bool {
    let waiter = Waiter(isReached: isReached)
    status.withLock { $0.waiters.append(waiter) }
    askWaiters()
    if waiter.outcome.isGiven { return await waiter.outcome.wait() }
    return await withTimeout(patience) { await waiter.outcome.wait(ifCancelled: false) }
  }

  private func askWaiters() {
    for waiter in status.withLock({ $0.waiters }) where waiter.isReached() {
      waiter.outcome.give(true)
    }
    status.withLock { $0.waiters.removeAll { $0.outcome.isGiven } }
  }

  /// Called by the replica when an entry has changed one of the tables.
  package func publish(_ new: ReplicatedTables) {
    // In this order, because a login reads `awaitsBaseline` first and the users afterwards.
    auth.publish(new.auth)
    tables.withLock { $0 = new }
    tableSignal.notify()
  }
}
