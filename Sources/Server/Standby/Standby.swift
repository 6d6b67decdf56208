import Logging
import MartletBackup
import MartletBase
package import MartletMember
import MartletMemberFiles
import MartletObjectStore
package import MartletProto
package import MartletRPC
import MartletReplica
import MartletThreads
import Synchronization

/// The part of a running member that follows a backup, reports on that, and decides the promotion. Thread-safe.
package final class Standby: Sendable {
  private enum Phase {
    case following
    case promoting
    case promoted
  }

  private let member: RunningMember
  private let source: StandbySource
  private let history: HistoryID
  private let status = FollowerStatus()
  private let installer: BaseInstaller
  private let record: StoredRecord
  private let phase = Mutex(Phase.following)

  private static let pollInterval = Duration.milliseconds(10)
  /// How long a promotion waits for a target that sends nothing, and for one that has failed before.
  private static let silenceMax = Duration.seconds(30)
  private static let silenceAfterFailureMax = Duration.seconds(5)
  /// After this time without activity, a standby no longer counts as following.
  private static let stalenessMax = Duration.seconds(30)

  package init(_ plan: StandbyPlan, _ member: RunningMember, _ opened: OpenedMember) {
    let record = StoredRecord(plan.record, dataDirectory: opened.directory.path)
    (self.member, self.record) = (member, record)
    (source, history) = (plan.source, plan.record.history)
    installer = BaseInstaller(
      source: plan.source,
      feed: ReplicaFeed(member: member.local, status: status),
      storage: opened.base,
      directory: opened.directory.databasePath
    ) { base, loaded in
      guard loaded.isEncrypted != record.current.requiresEncryption else { return }
      guard loaded.isEncrypted else { throw BackupError.notEncrypted(object: base.name) }
      try record.update { $0.requiresEncryption = true }
    }
  }

  /// The background job.
  package func run() async {
    member.local.logger.notice(
      "following a backup as a standby",
      metadata: ["url": "\(source.url(of: history))"]
    )
    try? await BlockingWork.run(name: "martlet-standby") {
      status.wakeUps.close()
      source.store.cancel()
    } _: { [self] in
      var follower = BackupFollower(history, installer) { self.record.current.requiresEncryption }
      follower.run()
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

  // MARK: Status

  /// Why the standby's data may be falling behind the backup; nil while it follows.
  package var failure: String? {
    let state = status.current
    if let failure = state.failure { return failure }
    guard state.lastActivity + Self.stalenessMax < .now else { return nil }
    return StandbyError.unresponsive(url: source.store.url).description
  }

  package var report: Martletpb.StandbyReport {
    let state = status.current
    let newer = state.newerHistory.map {
      "the backup has a newer history, \($0); if the primary was restored, start a standby of that "
        + "URL with an empty data directory"
    }
    return Martletpb.StandbyReport(
      url: source.url(of: history),
      applied: state.applied?.message,
      available: state.available.map {
        .init(index: $0.index.rawValue, revision: $0.revision.rawValue, time: $0.time.milliseconds)
      },
      listedMillisecondsAgo: Int64((.now - state.listedAt) / .milliseconds(1)),
      failure: failure ?? newer ?? ""
    )
  }

  // MARK: Promotion

  /// Whether the promotion is recorded. The member then fails, and its next start completes the promotion.
  package var isPromoted: Bool { phase.withLock { $0 == .promoted } }

  /// Applies the rest of the backup and records the promotion. When this throws, the member is still a standby.
  package func promote(
    _ request: Martletpb.PromoteRequest
  ) async throws(RPCStatus) -> Martletpb.PromoteResponse {
    let isFirst = phase.withLock { phase in
      defer { if phase == .following { phase = .promoting } }
      return phase == .following
    }
    guard isFirst else {
      throw RPCStatus(.failedPrecondition, "etcdserver: the standby is being promoted already")
    }
    defer { phase.withLock { if $0 == .promoting { $0 = .following } } }
    let failure = try await drain()
    if let failure, !request.force {
      throw RPCStatus(
        .failedPrecondition,
        "etcdserver: the standby cannot read the rest of the backup: \(failure)"
      )
    }
    let promotion = Promotion(
      clusterID: ClusterID(UInt64.random(in: 1 ... .max)),
      revisionIncrease: request.keepRevision ? 0 : StoredMetadata.newClusterRevisionIncrease
    )
    let position = try await commit(promotion)
    phase.withLock { $0 = .promoted }
    member.local.logger.notice(
      "promoting the standby",
      metadata: ["applied": "\(RestorePoint(position))", "unread": "\(failure ?? "nothing")"]
    )
    var response = Martletpb.PromoteResponse()
    response.header = member.local.responseHeader(revision: position.revision)
    response.report = report
    response.report?.failure = failure ?? ""
    response.revision = position.revision.rawValue &+ Int64(promotion.revisionIncrease)
    // The member lets calls in flight finish before it stops.
    member.fatal.fail("the standby was promoted")
    return response
  }

  /// Waits for a round that begins after this call, and returns its failure.
  private func drain() async throws(RPCStatus) -> String? {
    status.update { ($0.requestedDrain, $0.lastActivity) = ($0.requestedDrain + 1, .now) }
    status.wakeUps.post(())
    while true {
      let state = status.current
      if state.finishedDrain == state.requestedDrain { return state.failure }
      let silenceMax = state.failure == nil ? Self.silenceMax : Self.silenceAfterFailureMax
      if state.lastActivity + silenceMax < .now {
        return state.failure ?? StandbyError.unresponsive(url: source.store.url).description
      }
      guard !member.local.isStopping, await Task.pause(for: Self.pollInterval) else {
        throw RPCStatus(.serverStopped)
      }
    }
  }

  /// Stops following, makes the store hold everything that the log does, and records the promotion.
  private func commit(_ promotion: Promotion) async throws(RPCStatus) -> StreamPosition {
    status.update { $0.isPaused = true }
    do {
      let position = try await BlockingWork.run(name: "martlet-promote") { [self] in
        try installer.feed.settle()
      }
      try await member.local.replica.ask(ifStopped: .failure(.stopped)) { .flushAll($0) }.get()
      try await BlockingWork.run(name: "martlet-promote") { [record] in
        try record.update { $0.promotion = promotion }
      }
      return position
    } catch {
      status.update { $0.isPaused = false }
      if error is CancellationError { throw RPCStatus(.serverStopped) }
      throw RPCStatus(.internal, "etcdserver: cannot promote the standby: \(error)")
    }
  }
}

/// A standby's record and its file. Thread-safe; the methods may wait for the disk.
private final class StoredRecord: Sendable {
  private let record: Mutex<StandbyRecord>
  private let dataDirectory: String

  init(_ record: StandbyRecord, dataDirectory: String) {
    self.record = Mutex(record)
    self.dataDirectory = dataDirectory
  }

  var current: StandbyRecord { record.withLock { $0 } }

  func update(_ change: (inout StandbyRecord) -> Void) throws {
    try record.withLock { record in
      var changed = record
      change(&changed)
      do {
        try changed.write(in: dataDirectory)
      } catch {
        // The file may have been replaced although the sync of its directory failed.
        try? record.write(in: dataDirectory)
        throw error
      }
      record = changed
    }
  }
}
