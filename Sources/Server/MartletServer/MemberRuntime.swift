import Logging
import MartletAuth
import MartletBase
import MartletEvents
import MartletJSONGateway
import MartletLog
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletRPC
import MartletRaft
import MartletReplica
import MartletStorage
import MartletTLS
import MartletV2Keys
import NIOCore
import NIOPosix
import Synchronization

/// Owns the files and threads of one running member and connects them.
///
/// `init` opens the files and starts the threads that use them. `serve` adds the listeners and the background jobs,
/// and `shutDown` ends everything.
final class MemberRuntime: Sendable {
  let context: MemberContext
  let directory: DataDirectory
  let loops: LoopTable
  let fatal: FailureLatch
  let defragmenter: Defragmenter
  let tls: ServerTLS?
  let peerTLS: PeerTLS?
  let requestHandler = PeerRequestHandler()
  let snapshots: SnapshotExchange
  let hasher: StoreHasher
  let health = HealthStatus()
  let jobs = BackgroundJobs()
  /// Calls for locks and elections that are waiting.
  let waiting = WaitingCalls()

  var local: LocalMember { context.local }

  /// Opens the files and starts the threads. When it throws, the caller has to close `directory`.
  init(
    _ configuration: ResolvedConfiguration,
    directory: DataDirectory,
    origin: MemberOrigin,
    peerTLS: PeerTLS?,
    tokens: TokenProvider,
    loopCount: Int,
    logger: Logger
  ) throws {
    let isAutomatic = configuration.security?.automatic != nil
    let filedTLS = isAutomatic ? nil : try configuration.makeTLS(logger: logger)
    let opened = try OpenedMember(
      configuration,
      directory: directory,
      origin: origin,
      loopCount: loopCount,
      logger: logger
    )
    do {
      // A self-signed certificate is written to the data directory, so it is made only after the
      // member's data could be opened.
      tls = isAutomatic ? try configuration.makeTLS(logger: logger) : filedTLS
    } catch {
      opened.base.close()
      throw error
    }
    let (store, storage, log) = (opened.store, opened.storage, opened.log)
    let status = PublishedStatus(opened.machine.tables)
    opened.machine.tablesChanged = { status.publish($0) }
    opened.machine.loggedIn = { tokens.know($0, givenAt: $1) }
    let (loops, fatal, proposalLimiter) = (
      LoopTable(), FailureLatch(),
      ProposalLimiter(bytesMax: configuration.source.limits.proposalBytesMax)
    )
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
        requestHandler,
        snapshots,
        logger
      ),
      tls: peerTLS,
      httpHandler: requestHandler,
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
        answers: { loops.deliver($1, to: $0) },
        events: { loops.deliver($0) },
        installed: { loops.markGap() },
        reads: { loops.deliver(ready: $0, lost: $1) },
        proposals: { loops.deliver(notDone: $0, unknown: $1) },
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
      logWriter: LogWriter(log: log, in: directory, metrics: metrics) { inbox.process(.log($0)) },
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
    self.directory = directory
    self.peerTLS = peerTLS
    self.loops = loops
    self.fatal = fatal
    defragmenter = Defragmenter(
      storage: storage,
      directory: opened.directory.databasePath,
      metrics: metrics,
      logger: logger
    )
    let local = LocalMember(
      opened.identity,
      status: status,
      replica: ReplicaThread(inbox, replica),
      peers: peers,
      electionTimeout: configuration.source.electionTimeout,
      logger: logger
    )
    context = MemberContext(
      local,
      opened,
      configuration,
      tokens: tokens,
      proposalLimiter: proposalLimiter,
      quota: quota,
      metrics: metrics
    )
    self.snapshots = snapshots
    snapshots.start(opened, peers)
    hasher = StoreHasher(store: store, readers: context.readers, metrics: metrics)
  }

  /// See `EmbeddedMember.isRemoved`.
  var isRemoved: Bool {
    local.status.memberList.isRemoved(local.memberID)
      || fatal.reason == StartError.removed.description
  }
}
