import Logging
import MartletBackupFormat
package import MartletBase
import MartletInjection
import MartletInternalProto
import MartletObjectStore
package import MartletProto
import MartletRaft
import MartletReplica
import MartletThreads

/// Backs the cluster up continuously, while this member leads. Thread-safe.
///
/// The replica holds applied entries until the target has them (`BackupHold`), so requests never wait for the backup.
/// `SegmentUploader`, `BaseKeeper` and `BackupVerifier` use the target on threads that are never joined, because a file
/// system can block them for ever. `BackupMonitor` observes them.
package final class Archiver: Sendable {
  /// How long a stopping member waits for its last upload.
  private static let finishTimeout = Duration.seconds(3)
  /// How long a stopping leader waits for it before it hands over.
  private static let handoverTimeout = Duration.seconds(1)
  /// After this time without progress, the target is reported as not responding.
  private static let responseTimeout = Duration.seconds(15)

  private let member: any ArchiveHost
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let fence: UploadFence
  private let baseWriter: BaseWriter
  private let verifierWakeups = Mailbox<Void>()
  private let segmentWakeups = Mailbox<Void>()
  private let baseWakeups = Mailbox<Void>()

  /// The replica must hold its log for `target`. All objects end after `index`, which an earlier archiver of this process
  /// may still be uploading.
  package init(_ target: BackupTarget, member: any ArchiveHost, after index: LogIndex) {
    fence = UploadFence(excludingThrough: index)
    self.member = member
    self.target = target
    progress = ArchiveProgress(keys: target.keys.current, logger: member.logger)
    baseWriter = BaseWriter(member: member, target: target, progress: progress, fence: fence)
  }

  /// Declares that the target agrees with the settings of that version. While the cluster has another, nothing is uploaded
  /// or pruned, because the URL or the retention may have changed.
  package func confirmSettings(version: UInt64) {
    progress.update { $0.settingsVersion = version }
  }

  /// The background job. Uploads continue after its cancellation, until `stop`.
  package func run() async {
    await BlockingWork.runJob(name: "martlet-lag", closing: progress.ledgerChanges) { [self] in
      runBlocking()
    }
  }

  /// Runs the background job on the calling thread, until `stop`.
  package func runBlocking() {
    startThread(name: "martlet-backup") { [self] in
      SegmentUploader(member: member, target: target, progress: progress, fence: fence).run(
        segmentWakeups
      )
    }
    startThread(name: "martlet-bases") { [self] in
      BaseKeeper(member: member, target: target, progress: progress, writer: baseWriter)
        .run(baseWakeups)
    }
    startThread(name: "martlet-verify") { [self] in
      BackupVerifier(
        member: member,
        target: target,
        progress: progress,
        wakeups: verifierWakeups
      ).run()
    }
    var monitor = BackupMonitor(
      member: member,
      progress: progress,
      bufferBytes: target.bufferBytes,
      keys: target.keys
    )
    monitor.lagMax += target.uploadInterval
    monitor.run(progress.ledgerChanges)
  }

  /// Blocks until the thread can be created, or the job has ended.
  private func startThread(name: String, _ body: @escaping @Sendable () -> Void) {
    repeat {
      do throws(ThreadError) {
        return try WorkerThread(name: name, body).detach()
      } catch {
        member.logger.warning("cannot start the backup; retrying", metadata: ["cause": "\(error)"])
      }
    } while progress.ledgerChanges.sleep(nanoseconds: Self.threadRetryNanoseconds)
  }

  private static let threadRetryNanoseconds: UInt64 = 5_000_000_000

  /// Lets a stopping leader upload the applied entries. It may not do so after its successor's
  /// first entry, and that successor may be stopping too. Blocks.
  package func prepareHandover() {
    if member.status.hasPeers { _ = waitForUpload(atMost: Self.handoverTimeout) }
  }

  /// Blocks briefly until everything that is applied is uploaded, if this member uploads and the target works.
  package func finish() {
    guard !waitForUpload(atMost: Self.finishTimeout) else { return }
    member.logger.warning(
      "stopping before the last changes are backed up; the next leader uploads them"
    )
  }

  /// Returns whether this member has nothing left to upload.
  private func waitForUpload(atMost timeout: Duration) -> Bool {
    let applied = member.status.replica.applied
    let start = MonotonicTime.now
    segmentWakeups.post(())
    while true {
      let state = progress.current
      let willUpload =
        isUploading && !member.status.isCorrupt
      guard state.stream != nil || willUpload, state.backedUp < applied else { return true }
      guard start.age < timeout, state.busySince?.age ?? .zero < Self.finishTimeout,
        !state.isFailing(.segments)
      else { return false }
      WorkerThread.sleep(for: .milliseconds(10))
    }
  }

  /// Ends all uploads and the use of the store, without waiting for the target.
  package func stop() {
    segmentWakeups.close()
    baseWakeups.close()
    verifierWakeups.close()
    progress.ledgerChanges.close()
    target.store.cancel()
    baseWriter.stop()
    member.stop()
  }

  private var isUploading: Bool { member.status.replica.role == .leader }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? { progress.findFault() }

  package var counters: BackupCounters { progress.current.counters }

  package var report: Martletpb.BackupReport {
    let state = progress.current
    let isUploading = isUploading
    let (lag, latest): (Duration, StreamPosition?) =
      isUploading ? state.reach(member.status) : (.zero, state.latest)
    let silence = state.busySince.map(\.age).flatMap {
      $0 < Self.responseTimeout
        ? nil : "\(target.store.url) has not responded for \($0.components.seconds) seconds"
    }
    let error: (any Error)? = state.isFailing(.segments) ? state.segmentError : nil
    var report = Martletpb.BackupReport(
      url: target.url(of: state.history),
      isUploading: isUploading,
      latest: latest?.message,
      lagMilliseconds: Int64(lag / .milliseconds(1)),
      failure: silence ?? state.failure ?? "",
      needsBase: state.stream?.coverage == .needsBase,
      heldBytes: Int64(state.heldBytes),
      heldBytesMax: Int64(state.heldBytesMax),
      keyFingerprint: state.keyFingerprint,
      uploadIntervalMilliseconds: Int64(target.uploadInterval / .milliseconds(1)),
      verification: verificationReport(state),
      lacksKey: error is MissingBackupKey,
      keyProblem: state.keyProblem ?? "",
      hasWrongTarget: error is WrongTarget,
      isDisplaced: error is UnconfirmedWriter
    )
    if InjectedBug.backupNotReported.isOn {
      report.isUploading = false
      report.failure = ""
    }
    if isUploading { report.lostKeyFingerprint = state.lostKey ?? 0 }
    // The oldest points are the first to need a key that is lost.
    if latest != nil, state.lostKey == nil {
      report.earliest = state.stream?.earliest?.position.message
    }
    report.renewalFailure = target.store.renewalFailure ?? ""
    return report
  }

  /// The leader reports its ledger, and the others report the committed record.
  private func verificationReport(_ state: ArchiveProgress.State) -> Martletpb.VerificationReport {
    var ledger: BackupLedger? = state.ledger
    ledger?.noteAlarms(in: member.status.backupRecord)
    let own = ledger.flatMap { $0.term == member.status.replica.term ? $0.record : nil }
    let record = [own, member.status.backupRecord].compactMap(\.self).first { record in
      state.history.map { record.binds($0, to: target.store.url) } ?? false
    }
    let age = max(record?.verified?.age(at: .now) ?? .zero, .zero)
    return Martletpb.VerificationReport(
      last: record?.verified,
      ageMilliseconds: Int64(exactly: (age / .milliseconds(1)).rounded()) ?? .max,
      intervalMilliseconds: Int64((target.verifyInterval / .milliseconds(1)).rounded(.up)),
      doubt: record?.doubt ?? "",
      failures: record?.failures ?? 0
    )
  }
}
