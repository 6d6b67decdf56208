import Glibc
import MartletBase
package import MartletConfiguration
package import MartletEnrollment
import MartletEtcdFiles
import MartletMVCC
import MartletMember
import MartletMemberFiles
import MartletPeer
package import MartletProto
import MartletRaft
import MartletReplica
import MartletStandby
import MartletStorage
import MartletTelemetry
import MartletThreads

/// Describes this member for a cluster report. It never waits long for the disk or the replica. Thread-safe.
package final class MemberReporter: Sendable {
  /// The result of checking the files of a member with encryption at rest.
  private struct EncryptionCheck {
    var keyFailure: String?
    var plainFiles: [String]
  }

  let shared: MemberContext
  private let certificates: CertificateExpiry
  private let process: ProcessReporter
  private let relocation: Relocation
  private let safeguards: Safeguards
  private let clusterSettings: any MemberSettingSource
  private let backup: @Sendable () -> Martletpb.BackupReport?
  /// The fields that never change.
  private let settings: Martletpb.MemberReport
  private let progress: ProgressReporter
  /// Nil if the member never syncs.
  private let logProbe: DiskProbe?
  /// Nil also if the store is on the log's file system.
  private let storeProbe: DiskProbe?
  private let work = BlockingWork()

  /// Well below `ClusterReporter.timeout`, so that a member with a hung disk does not appear to be down.
  private static let queryTimeout = Duration.milliseconds(500)
  private static let plainFilesMax = 50
  /// Shorter operations are routine.
  private static let operationSecondsMin: UInt64 = 5

  /// `backup` must not block.
  package init(
    _ shared: MemberContext,
    _ configuration: ResolvedConfiguration,
    certificates: CertificateExpiry,
    process: ProcessReporter,
    relocation: Relocation,
    safeguards: Safeguards,
    clusterSettings: any MemberSettingSource,
    backup: @escaping @Sendable () -> Martletpb.BackupReport?
  ) {
    self.backup = backup
    self.shared = shared
    self.certificates = certificates
    self.process = process
    self.relocation = relocation
    self.safeguards = safeguards
    self.clusterSettings = clusterSettings
    let source = configuration.source
    var settings = Martletpb.MemberReport(
      leaderPriority: Int64(source.leaderPriority),
      offeredLevel: shared.local.peers.configuration.offeredLevel.number,
      dataDirectory: Self.absolute(shared.settings.dataDirectory)
    )
    settings.encryptionKeyFile = Self.absolute(configuration.keyring?.path ?? "")
    settings.logDirectory = Self.absolute(source.logDirectory)
    settings.runsInPod = source.runsInPod
    settings.unservedClientURLs = configuration.unservedClientURLs
    self.settings = settings
    let directory: DataDirectory = shared.files.directory
    let log = DiskProbe(directory: directory.logPath)
    let store = DiskProbe(directory: directory.databasePath)
    logProbe = source.unsafeNoFsync ? nil : log
    storeProbe = source.unsafeNoFsync || store.sharesFileSystem(with: log) ? nil : store
    progress = ProgressReporter(shared.local, shared.metrics.recent)
  }

  /// `diskFreeBytes` is -1 when the file system does not respond in time.
  package func report() async -> Martletpb.MemberReport {
    var report = settings
    let replica = shared.status.current
    report.leaderID = replica.leader.rawValue
    report.raftTerm = replica.term.rawValue
    report.appliedIndex = replica.applied.rawValue
    report.dbBytes = Int64(max(shared.files.base.bytesAllocated, shared.files.storage.bytesInUse))
    report.dbBytesInUse = Int64(shared.quota.bytesUsed)
    report.space = shared.space.report
    report.certificates = certificates.reports
    report.certificateUses = shared.registrar?.keeper.certificateUses ?? []
    report.credentialsFailure = shared.registrar?.keeper.failure ?? ""
    report.advertisedPeerURLs = relocation.unlistedURLs
    report.copies = shared.local.peers.copies + shared.local.place.copies
    let effective: EffectiveSettings = clusterSettings.effective
    report.settings = Martletpb.MemberSettings(effective, of: shared.memberID.rawValue)
    report.safeguards = safeguards.report(with: effective)
    report.quotaBytes = Int64(shared.quota.bytesMax ?? 0)
    if effective.space.compaction != nil {
      report.autoCompactionMode = effective.configuration.autoCompactionMode
    }
    report.clock = SystemTime.wallNanoseconds
    report.recordedTime = replica.clock.milliseconds
    report.isRepairing = shared.status.integrity.isUntrusted
    report.mismatch = shared.local.mismatchReport
    report.uncomparedIDs = shared.local.uncomparedMembers.map(\.rawValue)
    report.divergence = shared.status.integrity.divergence.map {
      Martletpb.DivergenceReport(
        leaderID: $0.leader.rawValue,
        description: $0.description,
        revision: shared.store.currentRevision.rawValue
      )
    }
    report.keptFiles = shared.local.bookkeeper.keptFiles
    report.operations = operations
    report.backup = backup()
    report.standby = shared.standby?.report
    if let audit = shared.audit?.status {
      report.auditLostLines = Int64(audit.lostLines)
      report.auditFailure = audit.failure ?? ""
      report.auditRotationFailure = shared.audit?.rotationFailure ?? ""
    }
    let isDiskFull = shared.quota.refusal(of: 1) == .diskFull
    // These tasks need no cancellation, because each has a timeout.
    let free = Task { await freeBytes() }
    let memory = Task { await process.memory() }
    let handshakeFailures = Task { await self.handshakeFailures() }
    let check = Task { await checkEncryption() }
    let missing = Task { await missingFile() }
    let probed = Task { await unconfirmedDisks() }
    report.progress = await progress.report(within: Self.queryTimeout)
    let unconfirmed: [DiskProbe] = await probed.value
    let slowestSync: Duration = .nanoseconds(shared.metrics.recent.syncs.maxNanoseconds)
    let probeFailure: String? = unconfirmed.compactMap { $0.failure(slowestSync: slowestSync) }
      .first
    // An observer asks again until a member has read.
    if !unconfirmed.isEmpty, probeFailure == nil { report.progress?.hasRead = false }
    let logState: ReplicaStatus.LogState = isDiskFull ? .full : shared.status.current.logState
    report.diskFailure = logState.failure ?? probeFailure ?? ""
    if let path = await missing.value {
      report.missingFile = path
      report.diskFailure = "\(path) was deleted, moved or replaced"
    }
    report.diskFreeBytes = Int64(await free.value ?? -1)
    if let check = await check.value {
      report.safeguards?.keyFailure = check.keyFailure ?? ""
      report.safeguards?.plainFiles = check.plainFiles
    }
    report.memory = await memory.value
    report.handshakeFailures = await handshakeFailures.value
    report.recentCrashes = UInt64(process.crashes.recentCount)
    report.failingTasks = shared.local.tasks.lasting()
    report.recentWarnings = RecentWarnings.all
    return report
  }

  /// The probes whose sync has not succeeded in time.
  private func unconfirmedDisks() async -> [DiskProbe] {
    let current: ReplicaStatus = shared.status.current
    // Entries in flight test the log's disk themselves. No write waits for the store's.
    let isLogIdle: Bool = current.lastIndex == current.applied
    let probes: [DiskProbe] = [isLogIdle ? logProbe : nil, storeProbe].compactMap { $0 }
    let runs: [Task<Bool, Never>] = probes.map { probe in
      Task { await probe.run(within: Self.queryTimeout) }
    }
    var unconfirmed: [DiskProbe] = []
    for (probe, run) in zip(probes, runs) where await !run.value { unconfirmed.append(probe) }
    return unconfirmed
  }

  private func missingFile() async -> String? {
    try? await work.run(name: "martlet-files", about: "the disk", within: Self.queryTimeout) {
      [presence = shared.files.presence] in
      presence.findMissing().map(Self.absolute)
    }
  }

  private func freeBytes() async -> Int? {
    let path: String = shared.settings.databaseDirectory
    return try? await work.run(
      name: "martlet-statvfs",
      about: "the disk",
      within: Self.queryTimeout
    ) {
      DiskSpace.freeBytes(at: path)
    }
  }

  private func checkEncryption() async -> EncryptionCheck? {
    let directory: DataDirectory = shared.files.directory
    guard directory.dataKey != nil else { return nil }
    return try? await work.run(
      name: "martlet-keys",
      about: "the key file",
      within: Self.queryTimeout
    ) {
      let plain: [String] = ((try? directory.etcdFiles()) ?? []).prefix(Self.plainFilesMax).map(
        Self.absolute
      )
      return EncryptionCheck(keyFailure: directory.keyFileFailure(), plainFiles: plain)
    }
  }

  /// On a slow link, this is the result of the previous check.
  private func handshakeFailures() async -> [Martletpb.HandshakeFailure] {
    try? await work.ask("the peers", within: Self.queryTimeout) { [peers = shared.local.peers] in
      await peers.checkHandshakes()
    }
    return shared.local.peers.handshakeFailures.map {
      .init(memberID: $0.peer.rawValue, failure: $0.fault.reason)
    }
  }

  private var operations: [Martletpb.OperationReport] {
    shared.files.base.activities.running.compactMap { activity in
      let seconds = MonotonicTime.now.nanoseconds(since: activity.start) / 1_000_000_000
      guard seconds >= Self.operationSecondsMin else { return nil }
      return Martletpb.OperationReport(
        kind: activity.kind.rawValue,
        percent: UInt64(activity.percent),
        seconds: seconds
      )
    }
  }

  /// Operators run the suggested commands in other directories than the server's.
  private static func absolute(_ path: String) -> String {
    guard !path.isEmpty, !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return "\(String(cString: directory))/\(path)"
  }
}
