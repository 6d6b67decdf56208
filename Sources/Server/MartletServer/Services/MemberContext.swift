import Logging
import MartletBase
import MartletLease
import MartletMVCC
import MartletPeer
import MartletProto
import MartletReplica
import MartletStorage
import Synchronization

/// What every event loop of a member shares. All of it may be used from any thread.
final class MemberContext: Sendable {
  let identity: MemberIdentity
  let store: Store
  /// The files below `store`, for their sizes and maintenance.
  let storage: TieredStorage
  /// The database below `storage`, for snapshots.
  let base: LMDBStorage
  let leases: LeaseRegistry
  let status: PublishedStatus
  /// Users and roles.
  var auth: PublishedAuth { status.auth }
  let tokens: TokenProvider
  let passwords: PasswordHasher
  let proposalLimiter: ProposalLimiter
  let quota: StoreQuota
  let responses: ResponseBudget
  let readers: ReaderPool
  let replica: ReplicaThread
  /// The connections to the other members.
  let peers: PeerTransport
  let settings: ServiceSettings
  let logger: Logger
  let metrics: MemberMetrics
  let watchStatistics = WatchStatistics()
  /// Describes this member's copy of etcd's v2 store to its peers; see `V2TakeOver`.
  let v2Offer = Mutex<Martletpb.V2Offer?>(nil)
  private let stopping = Atomic<Bool>(false)

  init(
    _ opened: OpenedMember,
    settings: ServiceSettings,
    status: PublishedStatus,
    tokens: TokenProvider,
    passwords: PasswordHasher,
    proposalLimiter: ProposalLimiter,
    quota: StoreQuota,
    replica: ReplicaThread,
    peers: PeerTransport,
    metrics: MemberMetrics,
    logger: Logger
  ) {
    identity = opened.identity
    store = opened.store
    storage = opened.storage
    base = opened.base
    leases = opened.machine.leases
    self.settings = settings
    self.status = status
    self.tokens = tokens
    self.passwords = passwords
    self.proposalLimiter = proposalLimiter
    self.quota = quota
    responses = ResponseBudget(bytesMax: settings.limits.responseBytesMax)
    readers = ReaderPool(
      store: store,
      threadCount: Self.readerThreads,
      waitingMax: settings.limits.readerJobsMax
    )
    self.replica = replica
    self.peers = peers
    self.metrics = metrics
    self.logger = logger
  }

  /// Threads of the reader pool for long reads. It has as many again for short ones.
  private static let readerThreads = 2

  var clusterID: ClusterID { identity.clusterID }
  var memberID: MemberID { identity.memberID }
  var epoch: UInt64 { identity.epoch }

  /// The header of an answer made now.
  var header: ResponseHeader {
    ResponseHeader(clusterID: clusterID, memberID: memberID, raftTerm: status.raftTerm)
  }

  /// Whether the member is shutting down. The probes report that before it stops serving.
  var isStopping: Bool { stopping.load(ordering: .relaxed) }

  func willStop() {
    stopping.store(true, ordering: .relaxed)
  }

  /// Calls back, in a turn of the replica, once everything applied so far is in the store's
  /// file, or with the reason why it is not.
  func whenFlushed(_ body: @escaping @Sendable (Result<Void, FlushError>) -> Void) {
    if !replica.post(.flushAll(body)) { body(.failure(.stopped)) }
  }
}

/// The identity of the member that this process runs.
struct MemberIdentity: Sendable {
  var clusterID: ClusterID
  var memberID: MemberID
  /// See `ReplicaConfiguration.epoch`.
  var epoch: UInt64
}
