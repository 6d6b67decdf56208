package import Logging
package import MartletBase
package import MartletConfiguration
import MartletFiles
package import MartletLog
package import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
package import MartletReplica
package import MartletStartRules
package import MartletStorage
import MartletThreads

/// The opened files of a member and the replica's state machine built from them. No thread has been
/// started yet.
package struct OpenedMember {
  package let directory: DataDirectory
  package let store: Store
  package let storage: TieredStorage
  /// The database below `storage`.
  package let base: LMDBStorage
  package let memory: MemoryGauge
  package let log: SegmentedLog<PosixFileSystem>
  package let machine: ReplicaMachine
  package let identity: MemberIdentity
  /// See `RecoveredMember.replaysSettings`.
  package let replaysSettings: Bool
  let plan: StartPlan
  /// Whether the member is a founder that has taken part in no term yet.
  let isNewFounder: Bool
  /// The member table that a standby uses instead of the replicated one, which is the primary's. Nil for other members.
  let standbyMembers: MemberTable?

  /// The directory must have the current format. When this throws, the caller has to close `directory`.
  package init(
    _ configuration: ResolvedConfiguration,
    directory: DataDirectory,
    plan: StartPlan,
    logger: Logger
  ) throws {
    let source = configuration.source
    self.directory = directory
    self.plan = plan
    memory = MemoryGauge(source.memory)
    let who = plan.owner
    let path = directory.path
    standbyMembers =
      directory.identity?.isStandby == true
      ? try MemberTable(alone: who.memberID, who.clusterID, configuration) : nil
    let dataKey = try directory.prepareDataKey(with: configuration.keyring)
    if directory.identity == nil {
      try StateFile.bootstrapping.set(
        source.initialClusterState == .existing || source.usesDiscovery,
        in: path
      )
      try directory.writeIdentity(memberID: who.memberID, clusterID: who.clusterID)
    }
    identity = MemberIdentity(
      clusterID: who.clusterID,
      memberID: who.memberID,
      epoch: UInt64.random(in: 1 ... .max)
    )
    if source.unsafeNoFsync {
      logger.critical(
        "--unsafe-no-fsync: acknowledged writes are LOST when this machine stops or crashes"
      )
    }
    var options = LMDBStorage.Options(memory: source.memory)
    let isNew: Bool = !Files.exists(directory.databaseFile)
    options.encoding.key = dataKey
    options.encoding.compresses = source.compressesStore
    options.prefersSpeed = true
    let isTrusted = !StateFile.verifyAtStart.exists(in: path)
    options.checksPagesDuringScan = isTrusted
    options.mayStartFromIndex = isTrusted
    options.cacheBytes = source.storeCacheBytes
    if let quota = configuration.quotaBytes {
      // The map grows with the file, so a quota that is meant as no limit need not take the whole address space.
      options.mapBytes = max(min(quota, 1 << 38) * 4, options.mapBytes)
    }
    options.willRetry = { error in
      logger.error(
        "failed to install the leader's snapshot; retrying",
        metadata: ["cause": "\(error)"]
      )
    }
    let link = StoreLink(dataDirectory: directory.path)
    // Before readers change to the new file: from then on, a hung disk would keep its events from the watches.
    options.atStep = { if $0 == .renamed { Self.changeLink(link.refresh, logger) } }
    // The new files of a repair may need the space of the former store. A failure is reported below.
    if plan.repair != nil || isNew { try? link.refresh() }
    let base = try LMDBStorage(path: directory.databaseFile, options: options)
    self.base = base
    let replica = Self.replicaConfiguration(configuration, identity)
    Self.reportMemoryLimit(source, logger)
    let opening = Mailbox<Void>()
    defer { opening.close() }
    Self.warnOfLowMemory(source.memory, until: opening, logger)
    func open() throws -> RecoveredMember<PosixFileSystem> {
      try RecoveredMember(
        Self.openLog(in: directory, beside: base, plan, source, replica, logger),
        over: base,
        of: who.memberID,
        origin: plan.firstMetadata,
        repair: plan.repair?.state
      )
    }
    var member: RecoveredMember<PosixFileSystem> = try open()
    if !directory.isStaged {
      Self.changeLink(link.create, logger)
      // A marker that stays only costs the next start some time.
      for marker in [StateFile.verifyAtStart, .bootstrapping] { try? marker.set(false, in: path) }
    }
    isNewFounder =
      member.restored.hardState.term == .zero && member.metadata.applied.index == .zero
      && !member.restored.awaitsSnapshot
    if plan.force == .applies { try Self.forceNewCluster(&member, in: directory, logger) }
    if StateFile.raiseRevision.exists(in: path) {
      if member.isAlone {
        try (consume member).raiseRevision(at: .now)
        member = try open()
        logger.notice(
          "raised the revision after a recovery, so that clients read their keys again",
          metadata: ["revision": "\(member.store.currentRevision)"]
        )
      }
      try StateFile.raiseRevision.set(false, in: path)
    }
    member.restored.divergence = plan.divergence
    // After a crash before this point the member is still alone, so forcing again is harmless.
    if plan.force != .spent { try StateFile.forcedNewCluster.set(plan.force != .none, in: path) }
    replaysSettings = member.replaysSettings
    store = member.store
    storage = member.storage
    log = member.log
    machine = try member.makeMachine(replica, seed: UInt64.random(in: 0 ... .max))
    logger.info(
      "opened the data directory",
      metadata: [
        "path": "\(configuration.dataDirectoryPath)", "revision": "\(store.currentRevision)",
        "applied": "\(member.metadata.applied.index)",
        "entries": "\(member.restored.entries.count)",
        "read": base.hasSkippedRecords ? "index" : "records",
      ]
    )
  }

  private static func changeLink(_ change: () throws -> Void, _ logger: Logger) {
    do {
      try change()
    } catch {
      logger.warning(
        "failed to make member/snap/db a hard link to the store; a copy of member/snap is no backup",
        metadata: ["cause": "\(error)"]
      )
    }
  }

  private static func reportMemoryLimit(_ source: ServerConfiguration, _ logger: Logger) {
    guard let limit = source.memory.limitBytes else { return }
    if source.memory.isReduced {
      logger.info(
        "buffers and caches are reduced to fit the memory limit",
        metadata: ["memory-limit-bytes": "\(limit)"]
      )
    }
    guard !source.backupURL.isEmpty, source.effectiveBackupBufferBytes < source.backupBufferBytes
    else { return }
    logger.warning(
      "--backup-buffer-bytes is reduced to a quarter of the memory limit",
      metadata: ["backup-buffer-bytes": "\(source.effectiveBackupBufferBytes)"]
    )
  }

  /// A start cannot refuse keys that it has stored. If their index does not fit, the log at least explains the kill.
  private static func warnOfLowMemory(
    _ memory: MemoryPlan,
    until opened: Mailbox<Void>,
    _ logger: Logger
  ) {
    guard let limit = memory.processLimitBytes else { return }
    try? WorkerThread(name: "martlet-memory") {
      while Heap.anonymousBytes < limit / 4 * 3 {
        guard opened.sleep(nanoseconds: 20_000_000) else { return }
      }
      logger.warning(
        "loading the keys has taken three quarters of the memory limit; if the member is killed now, give it more memory",
        metadata: ["memory-limit-bytes": "\(limit)"]
      )
    }.detach()
  }

  private static func forceNewCluster(
    _ member: inout RecoveredMember<PosixFileSystem>,
    in directory: DataDirectory,
    _ logger: Logger
  ) throws {
    let files = RepairFiles(dataDirectory: directory.path)
    if member.mayLackWrites || (files.restrictsMember && !member.isAlone) {
      try StateFile.raiseRevision.set(true, in: directory.path)
    }
    let count: Int = try member.forceNewCluster()
    try files.liftRestrictions()
    guard count > 0 else { return }
    logger.warning(
      "--force-new-cluster: removed all other members; this member continues as a single-member cluster",
      metadata: ["member": "\(member.memberID)", "changes": "\(count)"]
    )
  }

  /// The longest time for which an applied entry stays in a memtable that is not full.
  private static let flushSeconds = 10

  private static func replicaConfiguration(
    _ configuration: ResolvedConfiguration,
    _ identity: MemberIdentity
  ) -> ReplicaConfiguration {
    let source = configuration.source
    var replica = ReplicaConfiguration(
      memberID: identity.memberID,
      epoch: identity.epoch,
      loopCount: source.memory.eventLoopCount,
      name: source.name,
      clientURLs: configuration.advertiseClientURLs.map(\.description)
    )
    replica.fit(to: source.memory)
    replica.clusterVersion = Version.cluster
    replica.isReconfigurationStrict = source.strictReconfigCheck
    replica.offeredLevel = source.offeredLevel
    replica.promotesLearners = source.autoPromoteLearners
    replica.leaderPriority = source.leaderPriority
    replica.advancesFirstTimeout = source.initialElectionTickAdvance
    replica.raft.preVote = source.preVote
    replica.raft.electionTimeoutTicks = max(
      2,
      Int(source.electionTimeout / source.heartbeatInterval)
    )
    replica.leaseExtensionNanoseconds = source.electionTimeout.wholeNanoseconds
    replica.ticksPerSecond = max(1, Int(.seconds(1) / source.heartbeatInterval))
    replica.unsealedTicksMax = UInt64(Self.flushSeconds * replica.ticksPerSecond)
    replica.patienceTicks = Int(
      ((Duration.seconds(5) + source.electionTimeout * 2) / source.heartbeatInterval).rounded()
    )
    if configuration.snapshotCount != ServerConfiguration.snapshotCountDefault {
      replica.unsealedEntriesMax = UInt64(configuration.snapshotCount)
    }
    replica.catchUpEntriesMax = UInt64(max(source.snapshotCatchUpEntries, 1))
    return replica
  }
}

/// Why a member did not start, for causes that have no more specific error.
public enum StartError: Error, CustomStringConvertible, Sendable {
  case notAMember(name: String)
  case listen(address: String, reason: String)
  case failed(String)
  case notReady(seconds: Int)
  /// The cluster has removed this member, whose data cannot be used again.
  case removed

  public var description: String {
    switch self {
    case .notAMember(let name): "--initial-cluster does not name this member, \(name)"
    case .listen(let address, let reason): "cannot listen on \(address): \(reason)"
    case .failed(let reason): reason
    case .removed: Refusal.removed.description
    case .notReady(let seconds): "no leader was elected within \(seconds) seconds"
    }
  }
}

extension MemberTable {
  /// The table whose only member is this one, with the name and the URLs of its flags.
  package init(
    alone id: MemberID,
    _ clusterID: ClusterID,
    _ configuration: ResolvedConfiguration
  ) throws {
    self.init(clusterID: clusterID)
    try add(
      Member(
        id: id,
        name: configuration.source.name,
        peerURLs: configuration.advertisePeerURLs.map(\.description),
        clientURLs: configuration.advertiseClientURLs.map(\.description)
      )
    )
    setClusterVersion(Version.cluster)
  }
}
