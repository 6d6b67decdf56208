package import Logging
import MartletBase
package import MartletConfiguration
import MartletFiles
package import MartletLog
package import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
package import MartletReplica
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
  package let log: SegmentedLog<PosixFileSystem>
  package let machine: ReplicaMachine
  package let identity: MemberIdentity
  /// See `RecoveredMember.replaysSettings`.
  package let replaysSettings: Bool
  /// The repair that the member continues.
  let repair: RepairRecord?
  /// Whether the member is a founder that has taken part in no term yet.
  let isNewFounder: Bool
  /// The member table that a standby uses instead of the replicated one, which is the primary's. Nil for other members.
  let standbyMembers: MemberTable?

  /// When this throws, the caller has to close `directory`.
  package init(
    _ configuration: ResolvedConfiguration,
    directory: DataDirectory,
    origin: MemberOrigin,
    loopCount: Int,
    logger: Logger
  ) throws {
    let source = configuration.source
    self.directory = directory
    (repair, standbyMembers) = (origin.repair, origin.standbyMembers)
    let dataKey = try directory.prepareDataKey(with: configuration.keyring)
    let level: FeatureLevel = try Self.settleFormat(of: directory, origin, source, logger)
    if let new = origin.identity {
      if source.initialClusterState == .existing || source.usesDiscovery {
        try BootstrapMarker(directory).create()
      }
      try directory.writeIdentity(
        memberID: new.memberID,
        clusterID: new.clusterID,
        format: Int(level.number)
      )
    }
    guard
      let who = origin.identity ?? directory.identity.map({ ($0.memberID, $0.clusterID) })
    else { preconditionFailure("a member without data starts from none") }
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
    var options = LMDBStorage.Options()
    let isNew: Bool = !Files.exists(directory.databaseFile)
    options.encoding = StoreEncoding(at: isNew ? level : .initial)
    options.encoding.key = dataKey
    options.encoding.compresses = source.compressesStore
    options.prefersSpeed = true
    let isTrusted = !DamagedStoreMarker(directory).exists
    (options.checksPagesDuringScan, options.mayStartFromIndex) = (isTrusted, isTrusted)
    options.cacheBytes = source.storeCacheBytes
    if let quota = configuration.quotaBytes { options.mapBytes = max(quota * 4, options.mapBytes) }
    options.willRetry = { error in
      logger.error(
        "failed to install the leader's snapshot; retrying",
        metadata: ["cause": "\(error)"]
      )
    }
    let link = StoreLink(dataDirectory: directory.path)
    // Before readers change to the new file: from then on, a hung disk would keep its events from the watches.
    options.atStep = { if $0 == .renamed { Self.changeLink(link.refresh, logger) } }
    // The new files of a repair may need the space of the former store. `linkStore` reports a failure.
    try? link.refresh()
    let base = try LMDBStorage(path: directory.databaseFile, options: options)
    self.base = base
    if !directory.isStaged { Self.linkStore(in: directory, source, logger) }
    let owner = LogMetadata(clusterID: who.clusterID, memberID: who.memberID)
    let replica = Self.replicaConfiguration(configuration, identity, loopCount: loopCount)
    Self.reportMemoryLimit(source, logger)
    var member: RecoveredMember<PosixFileSystem>
    do {
      member = try RecoveredMember(
        Self.openLog(of: owner, in: directory, beside: base, origin, source, replica, logger),
        over: base,
        of: identity.memberID,
        origin: origin.metadata,
        repair: origin.repair?.state
      )
    } catch let failure as Recovery.Failure {
      throw Self.explained(failure, directory)
    }
    DamagedStoreMarker(directory).remove()
    BootstrapMarker(directory).remove()
    guard member.metadata.members.clusterID == who.clusterID else {
      throw StartError.failed(
        "the store in \(directory.databasePath) belongs to cluster \(member.metadata.members.clusterID), "
          + "but the data directory to cluster \(who.clusterID). To use another cluster's data, restore "
          + "a snapshot of it"
      )
    }
    // After a crash, acknowledged writes may be only in the log.
    if member.metadata.applied.index == .zero, member.restored.entries.isEmpty, !member.isLogNew,
      standbyMembers == nil
    {
      Self.warnOfOtherFounding(source, identity.clusterID, directory, logger)
    }
    isNewFounder =
      member.restored.hardState.term == .zero && member.metadata.applied.index == .zero
      && !member.restored.awaitsSnapshot
    member.restored.divergence = origin.divergence
    let marker = ForcedClusterMarker(directory)
    if source.forceNewCluster {
      try Self.forceNewCluster(&member, in: directory, marker, logger)
    } else {
      try marker.remove()
    }
    replaysSettings = member.replaysSettings
    (store, storage, log) = (member.store, member.storage, member.log)
    machine = try member.makeMachine(replica, seed: UInt64.random(in: 0 ... .max))
    if max(machine.tables.featureLevel, level) > source.offeredLevel {
      logger.warning(
        "--max-feature-level has no effect, because the data is already at a higher level",
        metadata: ["feature-level": "\(max(machine.tables.featureLevel, level))"]
      )
    }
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

  /// Creates the `StoreLink`, unless an earlier release may have to open the directory.
  private static func linkStore(
    in directory: DataDirectory,
    _ source: ServerConfiguration,
    _ logger: Logger
  ) {
    let format = directory.identity?.format ?? Int(source.offeredLevel.number)
    let link = StoreLink(dataDirectory: directory.path)
    changeLink({ try link.create(inFormat: format) }, logger)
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
    guard let limit = MemoryBudget.process.limitBytes else { return }
    if MemoryBudget.process.isReduced {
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

  /// Warns when the bootstrap flags describe a different cluster from that of the data directory,
  /// and the member has no log entries yet. The operator has probably corrected the flags, which
  /// have no effect while the directory exists.
  private static func warnOfOtherFounding(
    _ source: ServerConfiguration,
    _ clusterID: ClusterID,
    _ directory: DataDirectory,
    _ logger: Logger
  ) {
    guard let wanted = source.foundingTable?.clusterID, wanted != clusterID else { return }
    logger.warning(
      """
      --initial-cluster-token and --initial-cluster are ignored: the data directory was created \
      with other values. It holds no data yet; use an empty data directory to start with these
      """,
      metadata: [
        "directory": "\(directory.path)", "cluster": "\(clusterID)", "flags": "\(wanted)",
      ]
    )
  }

  private static func forceNewCluster(
    _ member: inout RecoveredMember<PosixFileSystem>,
    in directory: DataDirectory,
    _ marker: ForcedClusterMarker,
    _ logger: Logger
  ) throws {
    guard !marker.exists else {
      return logger.warning(
        """
        --force-new-cluster is ignored because it acts only at one start; remove the flag. To \
        force a new cluster again, start once without the flag, or delete the marker file
        """,
        metadata: ["marker": "\(marker.path)"]
      )
    }
    let count: Int
    do {
      count = try member.forceNewCluster()
    } catch let error as Recovery.NewClusterFailure {
      let reason =
        error == .notAMember
        ? "member \(member.memberID) is not in its stored member list; to join a cluster, remove the flag"
        : "\(error)"
      throw StartError.failed("--force-new-cluster: \(reason)")
    }
    try RepairFiles(dataDirectory: directory.path).liftRestrictions()
    // After a crash before this point the member is still alone, so repeating the above is harmless.
    try marker.create()
    guard count > 0 else { return }
    logger.critical(
      "--force-new-cluster: removed all other members; this member continues as a single-member cluster",
      metadata: ["member": "\(member.memberID)", "changes": "\(count)"]
    )
  }

  /// The longest time for which an applied entry stays in a memtable that is not full.
  private static let flushSeconds = 10

  private static func replicaConfiguration(
    _ configuration: ResolvedConfiguration,
    _ identity: MemberIdentity,
    loopCount: Int
  ) -> ReplicaConfiguration {
    let source = configuration.source
    var replica = ReplicaConfiguration(
      memberID: identity.memberID,
      epoch: identity.epoch,
      loopCount: loopCount,
      name: source.name,
      clientURLs: configuration.advertiseClientURLs.map(\.description)
    )
    replica.fit(to: .process)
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
    case .removed:
      "the member has been permanently removed from the cluster; it can only be added again "
        + "with an empty data directory"
    case .notReady(let seconds): "no leader was elected within \(seconds) seconds"
    }
  }
}
