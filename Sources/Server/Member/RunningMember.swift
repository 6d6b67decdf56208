package import Logging
import MartletBase
package import MartletConfiguration
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
package import MartletRPCServer
import MartletRepair
package import MartletReplica
import MartletStartRules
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
  package let scrubber: Scrubber
  package let bookkeeper: RepairBookkeeper
  package let founderCheck: FounderCheck
  package let place: PlaceKeeper
  package let presence: FilePresence
  let gate: PeerGate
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
  ) throws {
    // After a failure, the threads that have started must end before the caller closes the files.
    var stops: [() -> Void] = []
    defer { for stop in stops.reversed() { stop() } }
    let store = opened.store
    let storage = opened.storage
    let log = opened.log
    let fatal = FailureLatch()
    let integrity = IntegrityStatus(
      isRepairing: opened.plan.repair != nil,
      divergence: opened.machine.status.divergence,
      fatal: fatal
    )
    let status = PublishedStatus(
      opened.machine.tables,
      integrity: integrity,
      standbyMembers: opened.standbyMembers,
      electionTimeout: configuration.source.electionTimeout
    )
    opened.machine.tablesChanged = { status.publish($0) }
    store.damage.observe { error in
      guard error.isDamage else { return fatal.fail("\(ReplicaFailure.unreadable(error))") }
      integrity.report(Damage(.store, "\(error)"))
    }
    let bookkeeper = RepairBookkeeper(opened, configuration.source, logger: logger)
    proposalLimiter = ProposalLimiter(bytesMax: configuration.source.limits.proposalBytesMax)
    let metrics = MemberMetrics(configuration.source)
    opened.machine.meter =
      ApplyReporter(
        metrics: metrics,
        logger: logger,
        warningNanoseconds: configuration.source.warningApplyDuration.wholeNanoseconds
      )
      .makeMeter()
    let quota = StoreQuota(store: store)
    opened.machine.followSettings { table in
      var rules: SpaceRules = EffectiveSettings(configuration.source, table, role: status.role)
        .space
      quota.follow(rules)
      if !status.role.mayPropose { rules.compaction = nil }
      return rules
    }
    opened.machine.observeMemory { quota.note($0, hasGrown: $1) }
    let reservedBytes = DiskSpace.storeReserveBytes(at: opened.directory.databasePath)
    let inbox = ReplicaInbox()
    founderCheck = FounderCheck(isPending: opened.isNewFounder)
    let snapshots = try SnapshotExchange(opened, inbox.mailbox, metrics, logger: logger) {
      bookkeeper.freeSpace(hasLeader: true)
    }
    stops.append(snapshots.stopReceiving)
    place = PlaceKeeper(opened, logger: logger)
    var peerConfiguration = PeerConfiguration(
      clusterID: opened.peerClusterID,
      memberID: opened.identity.memberID,
      serverVersion: Version.etcdCompatible,
      configuration.source
    )
    peerConfiguration.incarnations = place.incarnations
    if !opened.plan.announcesAddress { peerConfiguration.advertisedURLs = [] }
    let peers = try PeerTransport(
      peerConfiguration,
      handlers: Self.peerHandlers(
        inbox,
        status: status,
        fatal: fatal,
        isStaged: opened.directory.isStaged,
        founderCheck,
        place,
        peerRequests,
        snapshots,
        logger
      ),
      tls: peerTLS,
      httpHandler: peerHTTP,
      logger: logger
    )
    let gate = PeerGate(peers, isOpen: opened.plan.repair == nil)
    presence = try FilePresence(opened.directory, store: opened.base.path)
    let logWriter = try LogWriter(
      log: log,
      in: opened.directory,
      presence: presence,
      metrics: metrics
    ) {
      inbox.process(.log($0))
    }
    stops.append(logWriter.stop)
    let flusher = try FlushWorker(
      store: store,
      storage: storage.base,
      quota: quota,
      reservedBytes: reservedBytes,
      activities: opened.base.activities,
      metrics: metrics,
      logger: logger,
      report: { inbox.mailbox.post(.flusher($0)) }
    )
    stops.append(flusher.stop)
    let effects = MemberEffects(
      opened.machine,
      memberID: opened.identity.memberID,
      status: status,
      peers: peers,
      gate: gate,
      logWriter: logWriter,
      flusher: flusher,
      quota: quota,
      bookkeeper: bookkeeper,
      place: place,
      metrics: metrics,
      fatal: fatal,
      logger: logger
    )
    let replica = ReplicaLoop(
      inbox.mailbox,
      effects,
      results: results,
      tickNanoseconds: configuration.source.heartbeatInterval.wholeNanoseconds,
      proposalLimiter: proposalLimiter
    )
    let replicaThread = try ReplicaThread(inbox, replica)
    stops = []
    self.fatal = fatal
    self.metrics = metrics
    self.quota = quota
    self.snapshots = snapshots
    directory = opened.directory
    base = opened.base
    defragmenter = Defragmenter(
      storage: storage,
      directory: opened.directory.databasePath,
      metrics: metrics,
      logger: logger
    )
    local = LocalMember(
      opened.identity,
      status: status,
      replica: replicaThread,
      peers: peers,
      electionTimeout: configuration.source.electionTimeout,
      isEncrypted: configuration.keyring != nil,
      logger: logger
    )
    self.bookkeeper = bookkeeper
    self.gate = gate
    scrubber = Scrubber(local, opened, bookkeeper)
    snapshots.start(opened, peers)
  }

  /// See `EmbeddedMember.isRemoved`.
  package var isRemoved: Bool {
    local.status.memberList.isRemoved(local.memberID) || fatal.isRemoval
  }

  /// Closes the connections to the peers, which ends all calls to them and all snapshot transfers.
  package func stopPeers() async {
    await concurrently(snapshots.stopSending, and: local.peers.stop)
    snapshots.stopReceiving()
  }

  /// Stops the replica's threads and closes the files. Nothing else may use the store by then.
  package func stop() {
    if let damage = local.status.integrity.damage {
      // The replica knows its votes and acknowledgements better than damaged files do.
      local.replica.call(.stopForRepair(.reported(damage.description))) { _ in }
    }
    local.replica.stop()
    if base.damage.error?.isDamage == true, base.indexBytes > 0 {
      // Otherwise the next start would read only the index, and accept writes until the scrub finds the damage again.
      do {
        try StateFile.verifyAtStart.set(true, in: directory.path)
      } catch {
        local.tasks.note("marking the store for verification", "\(error)")
      }
    }
    base.close()
    directory.close()
  }
}
