import Logging
import MartletBase
import MartletLease
import MartletMVCC
import MartletMemberFiles
import MartletProto
import MartletReplica
import MartletStorage
import NIOCore

/// The parts of a member that the services of all event loops share. Thread-safe.
///
/// Code that serves no client request takes `LocalMember`, or the single parts that it needs.
final class MemberContext: Sendable {
  let local: LocalMember
  /// The same as `local.status`, which every request reads.
  let status: PublishedStatus
  let store: Store
  /// The files below `store`, for their sizes and maintenance.
  let storage: TieredStorage
  /// The database below `storage`, for snapshots.
  let base: LMDBStorage
  let leases: LeaseRegistry
  let leaderLeases: LeaderLeases
  let tokens: TokenProvider
  let passwords: PasswordHasher
  let proposalLimiter: ProposalLimiter
  let quota: StoreQuota
  let space: SpaceMonitor
  let responses: ResponseBudget
  let readers: ReaderPool
  let settings: ServiceSettings
  let metrics: MemberMetrics
  let watchStatistics = WatchStatistics()

  /// Threads of the reader pool for long reads. It has the same number for short ones.
  private static let readerThreads = 2
  /// The number of processors for each thread that hashes passwords. There is at least one such thread.
  private static let coresPerHashingThread = 4

  /// Starts the threads of the reader pool and of password hashing.
  init(
    _ local: LocalMember,
    _ opened: OpenedMember,
    _ configuration: ResolvedConfiguration,
    tokens: TokenProvider,
    proposalLimiter: ProposalLimiter,
    quota: StoreQuota,
    metrics: MemberMetrics
  ) {
    self.local = local
    status = local.status
    store = opened.store
    storage = opened.storage
    base = opened.base
    leases = opened.machine.leases
    leaderLeases = LeaderLeases(local, leases)
    settings = ServiceSettings(configuration, databaseDirectory: opened.directory.databasePath)
    self.tokens = tokens
    passwords = PasswordHasher(
      cost: configuration.source.bcryptCost,
      threadCount: max(1, System.coreCount / Self.coresPerHashingThread)
    )
    self.proposalLimiter = proposalLimiter
    self.quota = quota
    space = SpaceMonitor(
      local,
      quota: quota,
      store: store,
      leases: leases,
      directory: settings.databaseDirectory
    )
    responses = ResponseBudget(bytesMax: settings.limits.responseBytesMax)
    readers = ReaderPool(
      store: store,
      threadCount: Self.readerThreads,
      waitingMax: settings.limits.readerJobsMax
    )
    self.metrics = metrics
  }

  /// Users and roles.
  var auth: PublishedAuth { status.auth }
  var logger: Logger { local.logger }
  var memberID: MemberID { local.memberID }

  /// The header for responses that the store encodes.
  var header: ResponseHeader {
    ResponseHeader(clusterID: local.clusterID, memberID: memberID, raftTerm: status.raftTerm)
  }

  /// The header as a message, for responses that are encoded as a whole.
  var responseHeader: Etcdserverpb.ResponseHeader {
    local.responseHeader(revision: store.currentRevision)
  }
}
