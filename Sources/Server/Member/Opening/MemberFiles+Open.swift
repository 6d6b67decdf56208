package import Logging
package import MartletBase
package import MartletConfiguration
import MartletCrypto
import MartletFiles
package import MartletLog
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
package import MartletReplica
package import MartletStartRules
import MartletStorage
import MartletThreads

extension MemberFiles {
  /// Opens the store and the log of a locked directory in the current format, and recovers the replica's state from them. The
  /// machine and the log are for `LocalMember`. When this throws, the caller has to unlock `directory`.
  package static func open(
    _ directory: DataDirectory,
    plan: StartPlan,
    _ configuration: ResolvedConfiguration,
    logger: Logger
  ) throws -> (files: MemberFiles, machine: ReplicaMachine, log: SegmentedLog<PosixFileSystem>) {
    let source = configuration.source
    let who = plan.owner
    let path = directory.path
    let standbyMembers: MemberTable? =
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
    let identity = MemberIdentity(
      clusterID: who.clusterID,
      memberID: who.memberID,
      epoch: UInt64.random(in: 1 ... .max)
    )
    if source.unsafeNoFsync {
      logger.critical(
        "--unsafe-no-fsync: acknowledged writes are LOST when this machine stops or crashes"
      )
    }
    let base: LMDBStorage = try openStore(in: directory, dataKey, plan, configuration, logger)
    let replica = ReplicaConfiguration(configuration, identity)
    Self.reportMemoryLimit(source, logger)
    let opening = Mailbox<Void>()
    defer { opening.close() }
    Self.warnOfLowMemory(source.memory, until: opening, logger)
    func recover() throws -> RecoveredMember<PosixFileSystem> {
      try RecoveredMember(
        Self.openLog(in: directory, beside: base, plan, source, replica, logger),
        over: base,
        of: who.memberID,
        origin: plan.firstMetadata,
        repair: plan.repair?.state
      )
    }
    var member: RecoveredMember<PosixFileSystem> = try recover()
    if !directory.isStaged {
      Self.changeLink(StoreLink(dataDirectory: path).create, logger)
      // A marker that stays only costs the next start some time.
      for marker in [StateFile.verifyAtStart, .bootstrapping] { try? marker.set(false, in: path) }
    }
    let isNewFounder: Bool =
      member.restored.hardState.term == .zero && member.metadata.applied.index == .zero
      && !member.restored.awaitsSnapshot
    if plan.force == .applies { try Self.forceNewCluster(&member, in: directory, logger) }
    if StateFile.raiseRevision.exists(in: path) {
      if member.isAlone {
        try (consume member).raiseRevision(at: .now)
        member = try recover()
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
    let machine = try member.makeMachine(replica, seed: UInt64.random(in: 0 ... .max))
    logger.info(
      "opened the data directory",
      metadata: [
        "path": "\(configuration.dataDirectoryPath)", "revision": "\(member.store.currentRevision)",
        "applied": "\(member.metadata.applied.index)",
        "entries": "\(member.restored.entries.count)",
        "read": base.hasSkippedRecords ? "index" : "records",
      ]
    )
    let files = try MemberFiles(
      directory,
      base,
      member,
      leases: machine.leases,
      plan: plan,
      identity: identity,
      isNewFounder: isNewFounder,
      standbyMembers: standbyMembers
    )
    return (files, machine, member.log)
  }

  private static func openStore(
    in directory: DataDirectory,
    _ dataKey: SecretKey?,
    _ plan: StartPlan,
    _ configuration: ResolvedConfiguration,
    _ logger: Logger
  ) throws -> LMDBStorage {
    let source: ServerConfiguration = configuration.source
    var options = LMDBStorage.Options(memory: source.memory)
    let isNew: Bool = !Files.exists(directory.databaseFile)
    options.encoding.key = dataKey
    options.encoding.compresses = source.compressesStore
    options.prefersSpeed = true
    let isTrusted = !StateFile.verifyAtStart.exists(in: directory.path)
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
    return try LMDBStorage(path: directory.databaseFile, options: options)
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
