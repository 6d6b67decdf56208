import Logging
import MartletBase
import MartletCrypto
package import MartletMember
import MartletMemberFiles
import MartletObjectStore
package import MartletProto
import MartletRaft
import MartletReplica
package import MartletStorage
import MartletThreads

/// Backs the cluster up continuously, while this member leads. Thread-safe.
///
/// The replica holds applied entries until the target has them (`BackupHold`), so requests never wait for the backup.
/// `SegmentUploader` and `BaseKeeper` use the target on threads that are never joined, because a file system can block them
/// for ever. `BackupMonitor` observes them.
package final class Archiver: Sendable {
  /// How long a stopping member waits for its last upload.
  private static let finishTimeout = Duration.seconds(3)
  /// After this time without progress, the target is reported as not responding.
  private static let responseTimeout = Duration.seconds(15)

  private let member: LocalMember
  private let target: BackupTarget
  private let logDirectory: String
  private let progress: ArchiveProgress
  private let baseWriter: BaseWriter
  private let segmentWakeups = Mailbox<Void>()
  private let baseWakeups = Mailbox<Void>()

  /// The replica must hold its log for `target`.
  package init(_ target: BackupTarget, member: RunningMember, storage: LMDBStorage) {
    self.member = member.local
    self.target = target
    logDirectory = member.directory.logPath
    progress = ArchiveProgress(logger: member.local.logger)
    baseWriter = BaseWriter(
      member: member.local,
      target: target,
      storage: storage,
      directory: member.directory.databasePath
    )
  }

  /// The background job. Uploads continue after its cancellation, until `stop`.
  package func run() async {
    WorkerThread(name: "martlet-backup") { [self] in
      SegmentUploader(member: member, target: target, progress: progress).run(segmentWakeups)
    }.detach()
    WorkerThread(name: "martlet-bases") { [self] in
      BaseKeeper(member: member, target: target, progress: progress, writer: baseWriter)
        .run(baseWakeups)
    }.detach()
    let wakeups = Mailbox<Void>()
    await WorkerThread.run(name: "martlet-lag", closing: wakeups) { [self] in
      var monitor = BackupMonitor(
        member: member,
        progress: progress,
        bufferBytes: target.bufferBytes,
        logDirectory: logDirectory
      )
      monitor.run(wakeups)
    }
  }

  /// Waits briefly until everything that is applied can be restored, if this member uploads and the target works.
  package func finish() async {
    let (applied, start) = (member.status.current.applied, MonotonicTime.now)
    segmentWakeups.post(())
    while true {
      let state = progress.current
      let willUpload =
        isUploading && !member.status.isCorrupt && member.status.featureLevel >= .changeStream
      guard state.stream != nil || willUpload, state.backedUp < applied else { return }
      guard start.age < Self.finishTimeout, state.busySince?.age ?? .zero < Self.finishTimeout,
        !state.isFailing(.segments), await Task.pause(for: .milliseconds(10))
      else {
        return member.logger.warning(
          "stopping before the last changes are backed up; the next leader uploads them"
        )
      }
    }
  }

  /// Ends all uploads and the use of the store, without waiting for the target.
  package func stop() {
    segmentWakeups.close()
    baseWakeups.close()
    target.store.cancel()
    baseWriter.stop()
  }

  private var isUploading: Bool { member.status.current.role == .leader }

  package var counters: BackupCounters { progress.current.counters }

  package var report: Martletpb.BackupReport {
    let (state, isUploading) = (progress.current, isUploading)
    let lag = isUploading ? state.lag(leaderSince: member.status.leaderSince) : .zero
    let silence = state.busySince.map(\.age).flatMap {
      $0 < Self.responseTimeout
        ? nil : "\(target.store.url) has not responded for \($0.components.seconds) seconds"
    }
    return Martletpb.BackupReport(
      url: target.url(of: state.history),
      isUploading: isUploading,
      latest: state.latest?.message,
      lagMilliseconds: Int64(lag / .milliseconds(1)),
      failure: state.obstacle ?? silence ?? state.failure ?? "",
      needsBase: state.stream?.coverage == .needsBase,
      heldBytes: Int64(state.heldBytes),
      heldBytesMax: Int64(state.heldBytesMax),
      keyFingerprint: target.keys.first?.fingerprint ?? 0
    )
  }
}
