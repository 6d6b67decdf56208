import MartletBase
import MartletConfiguration
import MartletMembership
import MartletRaft
import MartletReplica
import MartletThreads

extension ReplicaConfiguration {
  /// The longest time for which an applied entry stays in a memtable that is not full.
  private static let flushSeconds = 10

  init(
    _ configuration: ResolvedConfiguration,
    _ identity: MemberIdentity
  ) {
    let source = configuration.source
    self.init(
      memberID: identity.memberID,
      epoch: identity.epoch,
      loopCount: source.memory.eventLoopCount,
      name: source.name,
      clientURLs: configuration.advertiseClientURLs.map(\.description)
    )
    fit(to: source.memory)
    clusterVersion = Version.cluster
    isReconfigurationStrict = source.strictReconfigCheck
    offeredLevel = source.offeredLevel
    promotesLearners = source.autoPromoteLearners
    leaderPriority = source.leaderPriority
    advancesFirstTimeout = source.initialElectionTickAdvance
    raft.preVote = source.preVote
    raft.electionTimeoutTicks = max(
      2,
      Int(source.electionTimeout / source.heartbeatInterval)
    )
    leaseExtensionNanoseconds = source.electionTimeout.wholeNanoseconds
    ticksPerSecond = max(1, Int(.seconds(1) / source.heartbeatInterval))
    unsealedTicksMax = UInt64(Self.flushSeconds * ticksPerSecond)
    patienceTicks = Int(
      ((Duration.seconds(5) + source.electionTimeout * 2) / source.heartbeatInterval).rounded()
    )
    if configuration.snapshotCount != ServerConfiguration.snapshotCountDefault {
      unsealedEntriesMax = UInt64(configuration.snapshotCount)
    }
    catchUpEntriesMax = UInt64(max(source.snapshotCatchUpEntries, 1))
  }
}
