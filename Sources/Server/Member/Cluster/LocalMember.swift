package import Logging
package import MartletBase
import MartletMembership
package import MartletPeer
package import MartletProto
import MartletRaft
package import MartletReplica
import MartletThreads
package import Synchronization

/// The identity of the member that this process runs.
package struct MemberIdentity: Sendable {
  package var clusterID: ClusterID
  package var memberID: MemberID
  /// See `ReplicaConfiguration.epoch`.
  package var epoch: UInt64
}

/// This member as a participant in its cluster: its identity and status, and access to its replica
/// and its peers. It gives no access to the store or to clients. Thread-safe.
package final class LocalMember: Sendable {
  package let identity: MemberIdentity
  package let status: PublishedStatus
  package let replica: ReplicaThread
  package let peers: PeerTransport
  package let logger: Logger
  package let tasks: FailingTasks
  /// Whether the member has a key for encryption at rest.
  let isEncrypted: Bool
  package let electionTimeoutNanoseconds: UInt64
  /// When each listed member has last called the peer port as etcd, which it does several times a second.
  package let etcdCalls = Mutex<[MemberID: ContinuousClock.Instant]>([:])
  /// How long a proposal may wait for its result before its call fails with `request timed out`.
  package let proposalTimeoutNanoseconds: UInt64
  /// Judges the comparisons of the members' data that this member makes.
  let arbiter = Mutex(HashArbiter())
  /// Notified when the arbiter wants the stores to be compared.
  let storePollSignal = ChangeSignal()
  private let started = Atomic<Bool>(false)
  private let stopping = Atomic<Bool>(false)
  private let reportsOnly = Atomic<Bool>(false)

  package init(
    _ identity: MemberIdentity,
    status: PublishedStatus,
    replica: ReplicaThread,
    peers: PeerTransport,
    electionTimeout: Duration,
    isEncrypted: Bool,
    logger: Logger
  ) {
    self.identity = identity
    self.status = status
    self.replica = replica
    self.peers = peers
    self.isEncrypted = isEncrypted
    self.logger = logger
    tasks = FailingTasks(logger)
    electionTimeoutNanoseconds = electionTimeout.wholeNanoseconds
    // As in etcd: five seconds for queues and disks, and two election timeouts.
    proposalTimeoutNanoseconds = 5_000_000_000 + 2 * electionTimeoutNanoseconds
  }

  package var clusterID: ClusterID { identity.clusterID }
  package var memberID: MemberID { identity.memberID }

  /// The other members of the cluster, including learners.
  package var others: [MemberID] { status.memberList.members.map(\.id).filter { $0 != memberID } }

  /// Whether the member has caught up and opened its client port.
  var hasStarted: Bool { started.load(ordering: .acquiring) }

  package func didStart() {
    servesReportsOnly = false
    started.store(true, ordering: .releasing)
  }

  /// Whether the member is shutting down. The health checks report this before it stops serving.
  package var isStopping: Bool { stopping.load(ordering: .acquiring) }

  package func willStop() {
    stopping.store(true, ordering: .releasing)
  }

  /// Whether the client port is open although the member is not ready, so that operators can ask it what is missing.
  package var servesReportsOnly: Bool {
    get { reportsOnly.load(ordering: .acquiring) }
    set { reportsOnly.store(newValue, ordering: .releasing) }
  }

  package func responseHeader(revision: Revision) -> Etcdserverpb.ResponseHeader {
    Etcdserverpb.ResponseHeader(
      clusterID: clusterID.rawValue,
      memberID: memberID.rawValue,
      revision: revision.rawValue,
      raftTerm: status.raftTerm.rawValue
    )
  }

  /// Proposes a request in the member's own name. It is accepted even when client requests are rejected because
  /// too many are pending, and has no response. Returns false on a standby, and when the replica has stopped.
  @discardableResult
  package func proposeOwn(_ operation: ReplicatedOperation, _ request: some Message) -> Bool {
    proposeOwn([(operation, request)])
  }

  /// Proposes several requests in the member's own name, which are appended to the log together. Returns false on a
  /// standby, and when the replica has stopped.
  @discardableResult
  package func proposeOwn(_ requests: [(ReplicatedOperation, any Message)]) -> Bool {
    guard status.role.mayPropose else { return false }
    var batch = ProposalBatch(epoch: identity.epoch, capacity: 64)
    for (operation, request) in requests {
      request.encoded().withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    }
    return replica.post(.ownProposals(batch.take()))
  }

  /// Suspends until this member has applied everything that any member had acknowledged before the call. Returns
  /// false when that takes longer than a proposal may, or when the task is cancelled.
  package func waitUntilUpToDate() async -> Bool {
    await confirm { .whenUpToDate($0) }
  }

  /// Like `waitUntilUpToDate`, but suspends only until a quorum has confirmed the leader.
  package func waitUntilLeaderIsConfirmed() async -> Bool {
    await confirm { .whenLeaderIsConfirmed($0) }
  }

  private func confirm(
    with input: (@escaping @Sendable (Bool) -> Void) -> ReplicaThread.Input
  ) async -> Bool {
    if status.readsAreLocal { return true }
    guard status.role.canConfirmReads else { return false }
    let result = OneShot<Bool>()
    guard replica.post(input({ result.give($0) })) else { return false }
    return await withTimeout(.nanoseconds(proposalTimeoutNanoseconds)) {
      await result.wait(ifCancelled: false)
    }
  }
}
