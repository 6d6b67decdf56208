package import Logging
import MartletBase
package import MartletConfiguration
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
package import MartletRPC
package import MartletReplica
import MartletStorage
import MartletTLS
package import MartletTelemetry
package import MartletThreads

/// A member without its client services: it connects the opened files, the replica's threads and the transport to the
/// peers, and owns them until `stop`.
package final class RunningMember: Sendable {
  package let local: LocalMember
  package let metrics: MemberMetrics
  package let quota: StoreQuota
  package let proposalLimiter: ProposalLimiter
  package let defragmenter: Defragmenter
  package let fatal: FailureLatch
  private let snapshots: SnapshotExchange
  package let directory: DataDirectory
  private let base: LMDBStorage

  /// Starts the threads. `results` gets the replica's output for clients; `peerRequests` and `peerHTTP` handle the
  /// requests on the peer port that are not part of Raft.
  package init(
    _ opened: OpenedMember,
    _ configuration: ResolvedConfiguration,
    results: some ReplicaResults,
    peerRequests: PeerRequests,
    peerHTTP: any HTTPHandler,
    peerTLS: PeerTLS?,
    logger: Logger
  ) {
    let (store, storage, log) = (opened.store, opened.storage, opened.log)
    let status = PublishedStatus(opened.machine.tables)
    opened.machine.tablesChanged = { status.publish($0) }
    let fatal = FailureLatch()
    proposalLimiter = ProposalLimiter(bytesMax: configuration.source.limits.proposalBytesMax)
    let metrics = MemberMetrics(configuration.source)
    opened.machine.meter =
      ApplyReporter(
        metrics: metrics,
        logger: logger,
        warningNanoseconds: configuration.source.warningApplyDuration.wholeNanoseconds
      )
      .makeMeter()
    let quota = StoreQuota(
      bytesMax: configuration.quotaBytes,
      compaction: configuration.compaction,
      store: store
    )
    let reservedBytes = DiskSpace.storeReserveBytes(at: opened.directory.databasePath)
    let inbox = ReplicaInbox()
    let snapshots = SnapshotExchange(opened, inbox.mailbox, metrics, logger: logger)
    let peers = PeerTransport(
      PeerConfiguration(
        clusterID: opened.identity.clusterID,
        memberID: opened.identity.memberID,
        serverVersion: Version.etcdCompatible,
        configuration.source
      ),
      handlers: Self.peerHandlers(
        inbox,
        status: status,
        fatal: fatal,
        peerRequests,
        snapshots,
        logger
      ),
      tls: peerTLS,
      httpHandler: peerHTTP,
      logger: logger
    )
    let replica = ReplicaLoop(
      inbox.mailbox,
      machine: opened.machine,
      memberID: opened.identity.memberID,
      tickNanoseconds: configuration.source.heartbeatInterval.wholeNanoseconds,
      status: status,
      proposalLimiter: proposalLimiter,
      logger: logger,
      callbacks: ReplicaThread.Callbacks(
        answers: { results.deliver($1, to: $0) },
        events: { results.deliver($0) },
        installed: { results.markGap() },
        reads: { results.deliver(ready: $0, lost: $1) },
        proposals: { results.deliver(notDone: $0, unknown: $1) },
        requiredLevel: { peers.configuration.levels.require($0) },
        messages: { peers.send($0) },
        tookMessages: { peers.took(bytes: $0) },
        members: { peers.update(peers: $0.members.map(PeerAddress.init)) },
        noted: {
          metrics.note($0)
          if case .diskFull(let isFull) = $0 { quota.note(isDiskFull: isFull) }
        },
        fatal: { fatal.fail($0) }
      ),
      logWriter: LogWriter(log: log, in: opened.directory, metrics: metrics) {
        inbox.process(.log($0))
      },
      flusher: FlushWorker(
        store: store,
        storage: storage.base,
        quotaBytes: configuration.quotaBytes,
        reservedBytes: reservedBytes,
        metrics: metrics,
        logger: logger,
        report: { inbox.mailbox.post(.flusher($0)) }
      )
    )
    (self.fatal, self.metrics, self.quota, self.snapshots) = (fatal, metrics, quota, snapshots)
    (directory, base) = (opened.directory, opened.base)
    defragmenter = Defragmenter(
      storage: storage,
      directory: opened.directory.databasePath,
      metrics: metrics,
      logger: logger
    )
    local = LocalMember(
      opened.identity,
      status: status,
      replica: ReplicaThread(inbox, replica),
      peers: peers,
      electionTimeout: configuration.source.electionTimeout,
      logger: logger
    )
    snapshots.start(opened, peers)
  }

  /// See `EmbeddedMember.isRemoved`.
  package var isRemoved: Bool {
    local.status.memberList.isRemoved(local.memberID)
      || fatal.reason == StartError.removed.description
  }

  /// Closes the connections to the peers, which ends all calls to them and all snapshot transfers.
  package func stopPeers() async {
    async let sending: Void = snapshots.stopSending()
    await local.peers.stop()
    await sending
    snapshots.stopReceiving()
  }

  /// Stops the replica's threads and closes the files. Nothing else may use the store by then.
  package func stop() {
    local.replica.stop()
    base.close()
    directory.close()
  }
}
