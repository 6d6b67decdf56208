import MartletBase
import MartletInternalProto
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStartRules
import Testing

/// The promises of the decision table, for random combinations of flags, files and responses.
struct DecisionTests {
  struct Case {
    var facts: StartFacts
    let hasPeers: Bool
    /// What a peer would respond.
    var state: Martletpb.ClusterStateResponse?
    let id: MemberID

    init(_ random: inout SeededGenerator) throws {
      hasPeers = !random.oneIn(3)
      let cluster = try InitialCluster(
        "a=http://a:1" + (hasPeers ? ",b=http://b:1,c=http://c:1" : "")
      )
      let table = try MemberTable(founding: cluster, token: "t")
      id = try #require(table.member(named: "a")).id
      var flags = StartFlags(Deployment.allCases[random.below(3)], name: "a", path: "data")
      flags.joins = random.oneIn(3)
      flags.forcesNewCluster = random.oneIn(4)
      flags.isStandby = random.oneIn(8)
      flags.initialCluster = cluster
      flags.founding = flags.joins ? nil : table
      flags.logLocation = random.oneIn(5) ? "/other" : ""
      let identity = DirectoryIdentity(memberID: id, clusterID: table.clusterID)
      let known = KnownMembers(memberID: id, table: table, logLocation: "")
      let others: [DirectoryFacts.Content] = [
        .empty, .etcd(known), .unidentified(.identityMissing("data")), .member(identity.standby),
      ]
      facts = StartFacts(
        flags,
        DirectoryFacts(random.oneIn(2) ? .member(identity) : others[random.below(4)])
      )
      if !random.oneIn(4) {
        state = Martletpb.ClusterStateResponse(clusterID: table.clusterID.rawValue)
        state?.leaderID = random.oneIn(2) ? 0 : id.rawValue + 1
        let hasRun = random.oneIn(2)
        state?.members = table.members.map {
          Membershippb.Member(
            Member(
              id: $0.id,
              name: hasRun ? $0.name : "",
              peerURLs: $0.peerURLs,
              clientURLs: hasRun ? ["http://a:2"] : []
            )
          )
        }
      }
      if case .empty = facts.directory.content { return }
      facts.directory.members = random.oneIn(4) ? nil : known
      facts.directory.copyMark = random.oneIn(10) ? (random.oneIn(2) ? .copy : .founder) : nil
      facts.directory.standby = [nil, .following, .promoted][random.below(3)]
      facts.directory.stateFiles = Set(StateFile.allCases.filter { _ in random.oneIn(4) })
      if random.oneIn(8) {
        facts.directory.repair = RepairRecord(
          SetAsideLabel(.damaged, "", isEncrypted: false),
          .unknown,
          interrupting: nil
        )
      } else {
        try addData(table, &random)
      }
    }

    private mutating func addData(_ table: MemberTable, _ random: inout SeededGenerator) throws {
      let own = UInt64(5)
      let other = UInt64(random.oneIn(3) ? 4 + random.below(3) : 5)
      let marks = [own, other].map {
        LogMark(
          index: LogIndex($0),
          term: Term(1),
          confState: ConfState(voters: table.voters.map(\.id))
        )
      }
      let stored = StoredMetadata(applied: marks[0], members: table).encoded()
      var data = DataFacts()
      data.store =
        random.oneIn(5) ? nil : try DataFacts.Store { key in stored.first { $0.0 == key }?.1 }
      if !random.oneIn(5) {
        var log = try #require(Self.emptyLog)
        log.snapshot = marks[1].snapshotMark
        log.lastIndex = marks[1].index
        log.hardState = HardState(term: Term(1), vote: .none, commit: marks[1].index)
        data.log = log
      }
      data.damage = random.oneIn(8) ? Damage(.store, "a wrong checksum") : nil
      data.isLiveCopy = random.oneIn(4)
      facts.directory.data = data
      facts.directory.hasLog = data.log != nil
    }

    private static let emptyLog = try? SegmentedLog.open(
      directory: "log",
      files: SimulatedFileSystem(seed: 0),
      metadata: LogMetadata(clusterID: ClusterID(1), memberID: MemberID(1))
    ).recovered

    /// Nil for a refusal.
    mutating func decide() -> StartStep? {
      // A forced start asks before it listens.
      for _ in 0..<2 {
        switch try? facts.nextStep() {
        case .listen: facts.callers = []
        case .ask: facts.responses = state.map { [PeerResponse($0, ids: ["a": id])] } ?? []
        default: break
        }
      }
      return try? facts.nextStep()
    }

    var hasMatchingData: Bool {
      facts.directory.data.map {
        $0.damage == nil && $0.store != nil && $0.log?.lastIndex == LogIndex(5)
      } ?? false
    }

    /// Its files are as a restore writes them, and its peers know it as started.
    var isRestoredBesideItsCluster: Bool {
      hasPeers && facts.directory.members == nil && facts.flags.deployment != .pod
        && state?.members[0].memberAttributes?.clientURLs.isEmpty == false
    }

    func allows(_ step: StartStep?) -> Bool {
      let flags = facts.flags
      let directory = facts.directory
      let isForced =
        flags.forcesNewCluster && !directory.stateFiles.contains(.forcedNewCluster)
        && (!hasPeers || state?.leaderID ?? 0 == 0)
      switch (step, directory.content) {
      case (.ask, _): return false
      case (.takeOver, .etcd): return !flags.isStandby
      case (nil, .etcd): return flags.isStandby
      case (.takeOver, _), (_, .etcd): return false
      case (.open, .empty):
        return !flags.isStandby
          && (!hasPeers || state?.members[0].memberAttributes?.clientURLs.isEmpty ?? !flags.joins)
      case (.some, .member(let own)) where own.isStandby:
        return flags.isStandby || directory.standby == .promoted
      case (nil, .member(let own)):
        return own.isStandby || flags.isStandby || !hasMatchingData || directory.copyMark != nil
          || isRestoredBesideItsCluster
      case (.some, .member)
      where directory.copyMark != nil && !isForced && flags.deployment != .pod: return false
      case (.beginRepair, _), (.continueRepair, _):
        return hasPeers && !isForced && !hasMatchingData
          && (flags.logLocation.isEmpty || directory.members == nil)
      case (.reconcileLog, _):
        return directory.data?.isLiveCopy == true && directory.data?.damage == nil
          && (!hasPeers || isForced)
      case (.open(let plan), _):
        let isUnused =
          directory.data?.store == nil && directory.data?.log == nil
          && directory.members?.hasVotingPeer != true
        return (plan.force == .applies) == isForced && (hasMatchingData || isUnused)
      default: return true
      }
    }
  }

  @Test func intactDataStartsAndNothingElseIsServedOrDiscardedWithoutReason() throws {
    var seen: Set<String> = []
    for seed: UInt64 in 0..<5000 {
      var random = SeededGenerator(seed: seed)
      var example = try Case(&random)
      let step = example.decide()
      let isAllowed = example.allows(step)
      try #require(isAllowed, "seed \(seed): \(step?.summary ?? "refused") for \(example)")
      seen.insert(step?.outline.action ?? "refused")
    }
    #expect(seen == ["refused", "found", "restart", "force", "repair", "take-over", "standby"])
  }
}
