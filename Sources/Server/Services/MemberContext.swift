package import Logging
package import MartletBase
package import MartletConfiguration
package import MartletEnrollment
package import MartletLease
package import MartletMVCC
package import MartletMember
import MartletMemberFiles
import MartletProto
import MartletRPC
package import MartletReplica
package import MartletStandby
package import MartletStorage
package import MartletTelemetry
import NIOCore
import Synchronization

/// The state that the services of all event loops share, with their access to the member and its files. Thread-safe.
///
/// Code that serves no client request takes `LocalMember`, or the single parts that it needs.
package final class MemberContext: Sendable {
  package let local: LocalMember
  package let files: MemberFiles

  // The parts of these two that every request uses, without the cost of a second reference.

  package let status: PublishedStatus
  package let store: Store
  package let leases: LeaseRegistry
  let proposalLimiter: ProposalLimiter
  package let quota: StoreQuota
  package let memory: MemoryGauge
  package let metrics: MemberMetrics

  // The services' own state.

  package let settings: ServiceSettings
  package let leaderLeases: LeaderLeases
  let tokens: TokenProvider
  package let passwords: PasswordHasher
  package let space: SpaceMonitor
  package let memoryMonitor: MemoryMonitor
  let responses: ResponseBudget
  package let readers: ReaderPool
  package let hasher: StoreHasher
  package let scrubber: Scrubber
  /// Nil unless the member is managed.
  package let registrar: Registrar?
  /// Nil unless the member follows a backup.
  package let standby: Standby?
  /// Nil unless the member is a promoted standby.
  let promotionTime: Timestamp?
  /// See `audit`; changed by `LoopTable.replaceAuditLog`.
  let auditLog: Mutex<AuditLog?>
  package let watchStatistics = WatchStatistics()

  /// Threads of the reader pool for long reads. It has the same number for short ones.
  private static let readerThreads = 2
  /// The number of processors for each thread that hashes passwords. There is at least one such thread.
  private static let coresPerHashingThread = 4

  /// Starts the threads of the reader pool and of password hashing.
  package init(
    _ local: LocalMember,
    _ files: MemberFiles,
    _ configuration: ResolvedConfiguration,
    tokens: TokenProvider,
    renewer: CertificateRenewer?,
    standby: Standby?,
    audit: AuditLog?
  ) throws {
    auditLog = Mutex(audit)
    self.standby = standby
    promotionTime = Standby.promotionTime(in: files.directory.path)
    self.local = local
    self.files = files
    status = local.status
    store = files.store
    memory = local.memory
    leases = files.leases
    leaderLeases = LeaderLeases(local, leases)
    settings = ServiceSettings(configuration, databaseDirectory: files.directory.databasePath)
    self.tokens = tokens
    let passwords = try PasswordHasher(
      cost: configuration.source.bcryptCost,
      threadCount: max(1, settings.memory.processorCount / Self.coresPerHashingThread),
      processorCount: settings.memory.processorCount
    )
    self.passwords = passwords
    proposalLimiter = local.proposalLimiter
    quota = local.quota
    memoryMonitor = MemoryMonitor(local, quota: quota, gauge: memory)
    space = SpaceMonitor(
      local,
      quota: quota,
      store: store,
      leases: leases,
      dataDirectory: settings.dataDirectory
    )
    responses = ResponseBudget(bytesMax: settings.limits.responseBytesMax)
    do {
      readers = try ReaderPool(
        store: store,
        threadCount: Self.readerThreads,
        waitingMax: settings.limits.readerJobsMax
      )
    } catch {
      passwords.stop()
      throw error
    }
    hasher = StoreHasher(store: files.store, readers: readers, metrics: local.metrics)
    metrics = local.metrics
    scrubber = Scrubber(local, files)
    registrar = renewer.map { Registrar(local, $0) }
  }

  /// Nil while the member has no audit log.
  package var audit: AuditLog? { auditLog.withLock { $0 } }
  /// Users and roles.
  package var auth: PublishedAuth { status.auth }
  package var logger: Logger { local.logger }
  package var memberID: MemberID { local.memberID }

  /// The header for responses that the store encodes.
  package var header: ResponseHeader {
    ResponseHeader(clusterID: local.clusterID, memberID: memberID, raftTerm: status.raftTerm)
  }

  /// The header as a message, for responses that are encoded as a whole.
  var responseHeader: Etcdserverpb.ResponseHeader {
    local.responseHeader(revision: store.currentRevision)
  }
}
