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

/// The parts of a member that the services of all event loops share. Thread-safe.
///
/// Code that serves no client request takes `LocalMember`, or the single parts that it needs.
package final class MemberContext: Sendable {
  package let local: LocalMember
  /// A direct reference to `local.status`, which every request reads.
  package let status: PublishedStatus
  package let store: Store
  /// The files below `store`, for their sizes and maintenance.
  package let storage: TieredStorage
  /// The database below `storage`, for snapshots.
  package let base: LMDBStorage
  package let leases: LeaseRegistry
  package let leaderLeases: LeaderLeases
  let tokens: TokenProvider
  package let passwords: PasswordHasher
  let proposalLimiter: ProposalLimiter
  package let quota: StoreQuota
  package let space: SpaceMonitor
  package let memory: MemoryGauge
  package let memoryMonitor: MemoryMonitor
  let responses: ResponseBudget
  package let readers: ReaderPool
  package let hasher: StoreHasher
  package let settings: ServiceSettings
  package let metrics: MemberMetrics
  package let scrubber: Scrubber
  let presence: FilePresence
  package let bookkeeper: RepairBookkeeper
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
    _ member: RunningMember,
    _ opened: OpenedMember,
    _ configuration: ResolvedConfiguration,
    tokens: TokenProvider,
    renewer: CertificateRenewer? = nil,
    standby: Standby? = nil,
    audit: AuditLog? = nil
  ) throws {
    auditLog = Mutex(audit)
    self.standby = standby
    promotionTime = Standby.promotionTime(in: opened.directory.path)
    local = member.local
    status = local.status
    store = opened.store
    storage = opened.storage
    base = opened.base
    memory = opened.memory
    leases = opened.machine.leases
    leaderLeases = LeaderLeases(local, leases)
    settings = ServiceSettings(configuration, databaseDirectory: opened.directory.databasePath)
    self.tokens = tokens
    let passwords = try PasswordHasher(
      cost: configuration.source.bcryptCost,
      threadCount: max(1, settings.memory.processorCount / Self.coresPerHashingThread),
      processorCount: settings.memory.processorCount
    )
    self.passwords = passwords
    proposalLimiter = member.proposalLimiter
    quota = member.quota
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
    hasher = StoreHasher(store: opened.store, readers: readers, metrics: member.metrics)
    metrics = member.metrics
    scrubber = member.scrubber
    presence = member.presence
    bookkeeper = member.bookkeeper
    registrar = renewer.map { Registrar(member.local, $0) }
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
