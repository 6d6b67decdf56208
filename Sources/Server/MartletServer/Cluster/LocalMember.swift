import Logging
import MartletBase
import MartletMembership
import MartletPeer
import MartletProto
import MartletReplica
import Synchronization

/// The identity of the member that this process runs.
struct MemberIdentity: Sendable {
  var clusterID: ClusterID
  var memberID: MemberID
  /// See `ReplicaConfiguration.epoch`.
  var epoch: UInt64
}

/// This member as a participant in its cluster: its identity and status, and the ways to its replica and its peers.
/// It gives no access to the store or to clients. Thread-safe.
final class LocalMember: Sendable {
  let identity: MemberIdentity
  let status: PublishedStatus
  let replica: ReplicaThread
  let peers: PeerTransport
  let logger: Logger
  let electionTimeoutNanoseconds: UInt64
  /// How long a proposal may wait for its result before its call fails with `request timed out`.
  let proposalTimeoutNanoseconds: UInt64
  private let stopping = Atomic<Bool>(false)

  init(
    _ identity: MemberIdentity,
    status: PublishedStatus,
    replica: ReplicaThread,
    peers: PeerTransport,
    electionTimeout: Duration,
    logger: Logger
  ) {
    self.identity = identity
    self.status = status
    self.replica = replica
    self.peers = peers
    self.logger = logger
    electionTimeoutNanoseconds = electionTimeout.wholeNanoseconds
    // As in etcd: five seconds for queues and disks, and two election timeouts.
    proposalTimeoutNanoseconds = 5_000_000_000 + 2 * electionTimeoutNanoseconds
  }

  var clusterID: ClusterID { identity.clusterID }
  var memberID: MemberID { identity.memberID }

  /// The other members of the cluster, including learners.
  var others: [MemberID] { status.memberList.members.map(\.id).filter { $0 != memberID } }

  /// Whether the member is shutting down. The health checks report this before it stops serving.
  var isStopping: Bool { stopping.load(ordering: .relaxed) }

  func willStop() {
    stopping.store(true, ordering: .relaxed)
  }

  func responseHeader(revision: Revision) -> Etcdserverpb.ResponseHeader {
    Etcdserverpb.ResponseHeader(
      clusterID: clusterID.rawValue,
      memberID: memberID.rawValue,
      revision: revision.rawValue,
      raftTerm: status.raftTerm.rawValue
    )
  }

  /// Proposes a request in the member's own name. It is accepted even when client requests are rejected because
  /// too many are pending, and has no response. Returns false when the replica has stopped.
  @discardableResult
  func proposeOwn(_ operation: ReplicatedOperation, _ request: some Message) -> Bool {
    var batch = ProposalBatch(epoch: identity.epoch, capacity: 64)
    request.encoded().withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    return replica.post(.ownProposals(batch.take()))
  }

  /// Suspends until this member has applied everything that any member had acknowledged before the call. Returns
  /// false when no quorum confirms that in time, or when the task is cancelled.
  func waitUntilUpToDate() async -> Bool {
    if status.readsAreLocal { return true }
    let result = OneShot<Bool>()
    guard replica.post(.whenUpToDate { result.give($0) }) else { return false }
    return await withTaskCancellationHandler {
      await result.wait()
    } onCancel: {
      result.give(false)
    }
  }

  /// Why this member cannot serve a linearizable read now; nil when it can.
  func linearizableReadFailure() async -> RequestError? {
    if isStopping { return .serverStopped }
    guard status.hasLeader else { return .noLeader }
    return await waitUntilUpToDate() ? nil : .timeout
  }
}
