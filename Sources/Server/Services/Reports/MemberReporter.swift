import Glibc
import MartletBase
package import MartletConfiguration
package import MartletEnrollment
import MartletMember
import MartletPeer
package import MartletProto
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads

/// Describes this member for a cluster report. It never waits long for the disk or the replica. Thread-safe.
package final class MemberReporter: Sendable {
  let shared: MemberContext
  private let certificates: CertificateExpiry
  private let backup: @Sendable () -> Martletpb.BackupReport?
  private let standby: @Sendable () -> Martletpb.StandbyReport?
  /// The fields that never change.
  private let settings: Martletpb.MemberReport
  private let freeBytes: SharedQuery<Int>
  /// Empty while the log can be written.
  private let logFailure: SharedQuery<String>

  /// Well below `ClusterReporter.timeout`, so that a member with a hung disk does not appear to be down.
  private static let queryTimeout = Duration.milliseconds(500)

  /// `backup` and `standby` must not block.
  package init(
    _ shared: MemberContext,
    _ configuration: ResolvedConfiguration,
    certificates: CertificateExpiry,
    backup: @escaping @Sendable () -> Martletpb.BackupReport? = { nil },
    standby: @escaping @Sendable () -> Martletpb.StandbyReport? = { nil }
  ) {
    self.backup = backup
    self.standby = standby
    self.shared = shared
    self.certificates = certificates
    let source = configuration.source
    settings = Martletpb.MemberReport(
      quotaBytes: shared.settings.quotaBytes,
      leaderPriority: Int64(source.leaderPriority),
      offeredLevel: shared.local.peers.configuration.levels.offered.number,
      dataDirectory: Self.absolute(shared.settings.dataDirectory),
      autoCompactionMode: configuration.compaction == nil ? "" : source.autoCompactionMode
    )
    freeBytes = SharedQuery { [directory = shared.settings.databaseDirectory] complete in
      WorkerThread(name: "martlet-statvfs") { complete(DiskSpace.freeBytes(at: directory)) }
        .detach()
    }
    logFailure = SharedQuery { [replica = shared.local.replica] complete in
      if !replica.post(.inspect { complete($0?.diskFailure ?? "") }) { complete(nil) }
    }
  }

  /// `diskFreeBytes` is -1 when the file system does not respond in time.
  package func report() async -> Martletpb.MemberReport {
    var report = settings
    let replica = shared.status.current
    report.leaderID = replica.leader.rawValue
    report.raftTerm = replica.term.rawValue
    report.appliedIndex = replica.applied.rawValue
    report.dbBytes = Int64(max(shared.storage.base.bytesAllocated, shared.storage.bytesInUse))
    report.dbBytesInUse = Int64(shared.quota.bytesUsed)
    report.certificates = certificates.reports
    report.clock = SystemTime.wallNanoseconds
    report.isRepairing = shared.status.integrity.isWithheld
    report.backup = backup()
    report.standby = standby()
    if let audit = shared.audit?.status {
      report.auditLostLines = Int64(audit.lostLines)
      report.auditFailure = audit.failure ?? ""
    }
    let isDiskFull = shared.quota.refusal(of: 1) == .diskFull
    async let free = freeBytes.value(within: Self.queryTimeout)
    let failure = await logFailure.value(within: Self.queryTimeout) ?? ""
    report.diskFailure = isDiskFull ? "no space left on device" : failure
    report.diskFreeBytes = Int64(await free ?? -1)
    return report
  }

  /// Operators run the suggested commands in other directories than the server's.
  private static func absolute(_ path: String) -> String {
    guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return "\(String(cString: directory))/\(path)"
  }
}
