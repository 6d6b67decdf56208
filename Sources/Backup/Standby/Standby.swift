import Logging
import MartletBackupFormat
package import MartletBase
import MartletFollower
package import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletObjectStore
import MartletPeer
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletStartRules
import MartletThreads
import Synchronization

/// The part of a running member that follows a backup, reports on that, and decides the promotion. Thread-safe.
package final class Standby: Sendable {
  private enum Phase {
    case following
    case promoting
    case promoted
  }

  private let member: LocalMember
  private let source: StandbySource
  private let history: HistoryID
  private let status = FollowerStatus()
  private let feed: ReplicaFeed
  private let record: StoredRecord
  private let phase = Mutex(Phase.following)

  private static let pollInterval = Duration.milliseconds(10)
  /// How long a promotion waits for a target that sends nothing, and for one that has failed before.
  private static let silenceMax = Duration.seconds(30)
  private static let silenceAfterFailureMax = Duration.seconds(5)
  /// How long a forced promotion waits for a silent target. Silence before its start counts, but it waits at least
  /// `forcedWaitMin`.
  private static let forcedSilenceMax = Duration.seconds(5)
  private static let forcedWaitMin = Duration.seconds(2)
  /// A promotion watches the backup for this long. A primary that is written to uploads every second by default.
  private static let quietTime: Duration = .seconds(2)
  /// After these times without activity, a standby logs a warning, and no longer counts as following.
  private static let unloggedSilenceMax = Duration.seconds(5)
  private static let stalenessMax = Duration.seconds(10)
  private static let silenceCheckInterval = Duration.milliseconds(250)
  private static let silenceLogInterval = Duration.seconds(60)

  package init(_ plan: StandbyPlan, _ member: LocalMember, _ files: MemberFiles) {
    guard let saved = plan.record else { preconditionFailure("a standby without a record") }
    let record = StoredRecord(saved, dataDirectory: files.directory.path)
    self.member = member
    self.record = record
    source = plan.source
    history = saved.history
    feed = ReplicaFeed(member: StandbyMember(member, files, record), status: status)
  }

  /// The background job.
  package func run() async {
    member.logger.notice(
      "following a backup as a standby",
      metadata: ["url": "\(source.url(of: history))"]
    )
    let monitor = Task { await logSilences() }
    defer { monitor.cancel() }
    try? await BlockingWork.run(name: "martlet-standby") {
      status.wakeUps.close()
      source.store.cancel()
    } _: { [self] in
      var follower = BackupFollower(history, in: source, feeding: feed)
      follower.run()
    }
  }

  /// The follower logs its failures itself, but cannot while its request hangs.
  private func logSilences() async {
    let logger = member.logger
    var lastWarning: MonotonicTime?
    while await Task.pause(for: Self.silenceCheckInterval) {
      let state = status.current
      if state.failure != nil || state.isPaused {
        lastWarning = nil
      } else if lastActivity.age > Self.unloggedSilenceMax {
        if let lastWarning, lastWarning.age < Self.silenceLogInterval { continue }
        lastWarning = .now
        logger.warning(
          "the backup's target does not respond; waiting",
          metadata: [
            "url": "\(source.store.url)",
            "silent-seconds": "\(lastActivity.age.components.seconds)",
          ]
        )
      } else if lastWarning != nil {
        lastWarning = nil
        logger.notice(
          "the backup's target responds again",
          metadata: ["url": "\(source.store.url)"]
        )
      }
    }
  }

  /// Whether the standby has data that clients may read.
  package var isServable: Bool { status.current.isServable }

  /// Suspends until the standby has data. `checkFailure` ends the wait by throwing.
  package func waitUntilServable(checkFailure: () throws -> Void) async throws {
    while !isServable {
      try checkFailure()
      try await Task.sleep(for: Self.pollInterval)
    }
  }

  /// Applies the backup up to its present end. Returns false if that has failed.
  package func catchUp() async throws(RPCStatus) -> Bool {
    try await drain(isForced: false) { true } == nil
  }

  // MARK: Status

  /// When the follower last made progress, which includes a download that is not complete yet.
  private var lastActivity: MonotonicTime {
    let step = status.current.lastActivity
    return max(step, source.store.lastDownload ?? step)
  }

  /// Why the standby's data may be falling behind the backup; nil while it follows.
  package var failure: String? {
    let state = status.current
    if let failure = state.failure { return failure }
    if lastActivity.age > Self.stalenessMax {
      // The follower also waits for this member's own disk.
      return member.status.current.logState.failure
        ?? StandbyError.unresponsive(url: source.store.url).description
    }
    return state.available == nil ? StandbyError.notListed(url: source.store.url).description : nil
  }

  package var report: Martletpb.StandbyReport {
    let state = status.current
    let warning = StandbyWarning(state)
    var report = Martletpb.StandbyReport(
      url: source.url(of: history),
      applied: state.applied?.message,
      available: state.available.map {
        .init(index: $0.index.rawValue, revision: $0.revision.rawValue, time: $0.time.milliseconds)
      },
      listedMillisecondsAgo: Int64(state.listedAt.age / .milliseconds(1)),
      failure: failure ?? warning?.description ?? "",
      pollIntervalMilliseconds: Int64(source.schedule.pauseMax / .milliseconds(1)),
      warning: warning?.description ?? "",
      needsReload: warning?.needsReload == true
    )
    report.renewalFailure = source.store.renewalFailure ?? ""
    return report
  }

  // MARK: Promotion

  /// Whether the promotion is recorded. The member then fails, and its next start completes the promotion.
  package var isPromoted: Bool { phase.withLock { $0 == .promoted } }

  /// Whether a promotion has begun, and has neither failed nor been cancelled.
  package var isPromoting: Bool { phase.withLock { $0 != .following } }

  /// When the member with this data directory was promoted; nil if it never was.
  package static func promotionTime(in dataDirectory: String) -> Timestamp? {
    StandbyRecord(in: dataDirectory)?.promotionTime
  }

  /// Applies the rest of the backup and records the promotion. When this throws, the member is still a standby.
  /// `isAwaited` returns whether the caller still waits. It is last called just before the promotion is recorded.
  package func promote(
    _ request: Martletpb.PromoteRequest,
    isAwaited: @Sendable () -> Bool
  ) async throws(RPCStatus) -> Martletpb.PromoteResponse {
    let isFirst = phase.withLock { phase in
      defer { if phase == .following { phase = .promoting } }
      return phase == .following
    }
    guard isFirst else {
      throw RPCStatus(.failedPrecondition, "etcdserver: the standby is being promoted already")
    }
    defer { phase.withLock { if $0 == .promoting { $0 = .following } } }
    let failure = try await drain(isForced: request.force, isAwaited)
    if let failure, !request.force {
      throw RPCStatus(
        .failedPrecondition,
        "\(StatusKind.backupUnreadable.text): \(failure)"
      )
    }
    if !request.allowRunningPrimary {
      try await checkPrimaryHasStopped(watchesBackup: failure == nil, request, isAwaited)
    }
    let (promotion, position) = try await commit(keepsRevision: request.keepRevision, isAwaited)
    phase.withLock { $0 = .promoted }
    member.logger.notice(
      "promoting the standby",
      metadata: ["applied": "\(RestorePoint(position))", "unread": "\(failure ?? "nothing")"]
    )
    var response = Martletpb.PromoteResponse()
    response.header = member.responseHeader(revision: position.revision)
    response.report = report
    response.report?.failure = failure ?? ""
    response.revision = position.revision.rawValue &+ Int64(promotion.revisionIncrease)
    // The member lets calls in flight finish before it stops.
    member.fatal.fail("the standby was promoted")
    return response
  }

  private func checkPrimaryHasStopped(
    watchesBackup: Bool,
    _ request: Martletpb.PromoteRequest,
    _ isAwaited: () -> Bool
  ) async throws(RPCStatus) {
    let end: RestorePoint? = status.current.available
    let begin: MonotonicTime = .now
    let own: MemberID = member.memberID
    let primary: MemberTable = member.status.replicatedMembers
    let ownURLs: [String] = member.status.memberList[own]?.peerURLs ?? []
    let search = await MemberSearch(for: primary.voters, except: ownURLs)
    let succession = Succession(of: own, replacing: primary, removesOthers: false)
    let reports: [Succession.Report] = search.states.map { Succession.Report($0) }
    if let running = succession.predecessor(reports, locked: search.locked) {
      throw RPCStatus(.failedPrecondition, "\(StatusKind.primaryRuns.text): \(running)")
    }
    guard watchesBackup else { return }
    _ = await Task.pause(for: max(.zero, Self.quietTime - begin.age))
    _ = try await drain(isForced: request.force, isAwaited)
    guard status.current.available != end else { return }
    throw RPCStatus(.failedPrecondition, "\(StatusKind.primaryRuns.text): its backup is growing")
  }

  private func checkAwaited(_ isAwaited: () -> Bool) throws(RPCStatus) {
    guard !isAwaited() else { return }
    member.logger.notice("cancelled the promotion, because its caller no longer waits")
    throw RPCStatus(.deadlineExceeded, "etcdserver: the promotion was cancelled")
  }

  /// Waits for a round that begins after this call, and returns its failure.
  private func drain(isForced: Bool, _ isAwaited: () -> Bool) async throws(RPCStatus) -> String? {
    let begin = MonotonicTime.now
    status.update { $0.requestedDrain += 1 }
    status.wakeUps.post(())
    while true {
      try checkAwaited(isAwaited)
      let state = status.current
      if state.finishedDrain == state.requestedDrain { return state.failure }
      let silenceMax = state.failure == nil ? Self.silenceMax : Self.silenceAfterFailureMax
      let limit =
        isForced
        ? max(
          lastActivity.advanced(by: Self.forcedSilenceMax),
          begin.advanced(by: Self.forcedWaitMin)
        )
        : max(lastActivity, begin).advanced(by: silenceMax)
      if limit < .now {
        return state.failure ?? StandbyError.unresponsive(url: source.store.url).description
      }
      guard !member.isStopping, await Task.pause(for: Self.pollInterval) else {
        throw RPCStatus(.serverStopped)
      }
    }
  }

  /// Stops following, makes the store hold everything that the log does, and records the promotion.
  private func commit(
    keepsRevision: Bool,
    _ isAwaited: () -> Bool
  ) async throws(RPCStatus) -> (Promotion, StreamPosition) {
    do {
      let position = try await BlockingWork.run(name: "martlet-promote") { [self] in
        try feed.pauseForPromotion()
      }
      try checkAwaited(isAwaited)
      let promotion = Promotion(
        clusterID: ClusterID(UInt64.random(in: 1 ... .max)),
        revisionIncrease: keepsRevision
          ? 0 : RevisionRaise.increase(from: position.revision, at: .now)
      )
      try await BlockingWork.run(name: "martlet-promote") { [record] in
        try record.update {
          $0.promotion = promotion
          $0.promotionTime = .now
        }
      }
      return (promotion, position)
    } catch {
      status.update { $0.isPaused = false }
      if let status = error as? RPCStatus { throw status }
      if error is CancellationError { throw RPCStatus(.serverStopped) }
      throw RPCStatus(.internal, "etcdserver: cannot promote the standby: \(error)")
    }
  }
}
