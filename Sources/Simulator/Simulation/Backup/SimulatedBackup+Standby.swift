import MartletBase
import MartletFollower
import MartletLease
import MartletLog
import MartletMVCC
import MartletMembership
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// The standby. It is a `SimulatedMember`, so every state that it applies is compared with the oracle's.
extension SimulatedBackup {
  private static let standbyID = MemberID(99)
  private static let promotedID = ClusterID(99)

  /// Starts the standby as soon as the cluster has a history.
  func scheduleStandby() {
    simulation.later(simulation.milliseconds(100, 4000)) { [unowned self] in
      guard let history = simulation.leader?.member?.machine.tables.history else {
        return scheduleStandby()
      }
      let node = SimulatedNode(number: 99, id: Self.standbyID, isJoiner: false, &simulation.random)
      node.isStandby = true
      standby = node
      standbyRecord = (history, false)
      try simulation.start(node)
    }
  }

  func startFollower(of member: SimulatedMember) throws {
    guard let history = standbyRecord?.history else { return }
    member.follower = try SimulatedFollower(self, of: member, following: history)
  }

  func disturbStandby() throws {
    guard let standby else { return }
    switch simulation.random.below(6) {
    case 0: simulation.crash(standby)
    case 1: simulation.pause(standby, simulation.milliseconds(50, 8000))
    case 2: simulation.slowDisk(standby)
    case 3: simulation.failDisk(standby)
    default: promote()
    }
  }

  /// A standby follows neither a new history, nor a cluster that has switched to other data, because its own may be the only
  /// right copy. It must report that.
  func isStandbyCurrent(_ history: HistoryID?) -> Bool {
    guard plan.hasStandby else { return true }
    guard let status = standby?.member?.follower?.status else { return false }
    let warning = StandbyWarning(status.current)
    let hasFailed: Bool = status.current.failure != nil
    let revision: Int64? = status.current.applied?.revision.rawValue
    let mayStop: Bool = simulation.counts[.wrongMembers] > 0 || standbyRecord?.history != history
    if mayStop, hasFailed || warning != nil { return true }
    return !hasFailed && warning?.needsReload != false
      && revision == simulation.oracle.model.current
  }

  // MARK: Promotion

  /// Prepares a promotion, and completes it in a copy of the files. The standby itself continues, as after a cancellation.
  private func promote() {
    guard let node = standby, !node.isPaused, let follower = node.member?.follower,
      follower.status.current.isServable, !follower.status.current.isPaused
    else { return }
    follower.process.enter {
      _ = follower.process.startThread { [unowned self] in
        guard let position = try? follower.feed.pauseForPromotion() else { return }
        let files = node.files.copy()
        let content = node.storeContent
        follower.status.update { $0.isPaused = false }
        simulation.later(0) { [unowned self] in try completePromotion(files, content, at: position)
        }
      }
    }
  }

  private func completePromotion(
    _ files: SimulatedFileSystem,
    _ content: MemoryDisk.Content?,
    at position: StreamPosition
  ) throws {
    simulation.note("is promoted", standby, position.index.rawValue)
    simulation.count(.promotions)
    let storage = MemoryStorage()
    storage.disk.setContent(content, at: storage.path)
    let increase: UInt64 =
      simulation.random.oneIn(2) ? 0 : 1_000_000_000
    let promotion = Promotion(clusterID: Self.promotedID, revisionIncrease: increase)
    var members = MemberTable(clusterID: Self.promotedID)
    try members.add(Member(id: Self.standbyID, name: "standby", peerURLs: ["http://standby:2380"]))
    func attempt() throws {
      let mark: LogMark = try promotion.convert(storage, at: storage.path, to: members)
      for name in try files.list(SimulatedNode.logPath) {
        try files.remove("\(SimulatedNode.logPath)/\(name)")
      }
      try files.syncDirectory(SimulatedNode.logPath)
      try openPromotedLog(in: files).log.begin(after: mark)
    }
    files.crash()
    files.limit(bytes: nil)
    files.stop(atOperation: files.operationCount + simulation.random.below(40))
    try? attempt()
    files.crash()
    try attempt()
    files.crash()
    let member = try RecoveredMember(
      openPromotedLog(in: files),
      over: storage,
      of: Self.standbyID,
      origin: nil
    )
    guard member.restored.applied == position.index,
      member.restored.confState.voters == [Self.standbyID],
      member.store.currentRevision.rawValue == position.revision.rawValue + Int64(increase)
    else { throw Violation(.restoredState, "the standby is not promoted at \(position)") }
    var leaseCount: Int = 0
    try storage.forEachMetadata(prefix: LeaseRegistry.keyPrefix) { _, _ in leaseCount += 1 }
    checkContent(
      of: member.store,
      leaseCount: leaseCount,
      at: position.index,
      "the promoted standby"
    )
  }

  private func openPromotedLog(
    in files: SimulatedFileSystem
  ) throws(LogError) -> (log: SegmentedLog<SimulatedFileSystem>, recovered: RecoveredLog) {
    try SegmentedLog.open(
      directory: SimulatedNode.logPath,
      files: files,
      configuration: simulation.thresholds.log,
      metadata: LogMetadata(clusterID: Self.promotedID, memberID: Self.standbyID)
    )
  }
}
