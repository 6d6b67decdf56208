import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica

/// One round of responses to a `Claimant`, sorted by who has sent them.
struct HolderSurvey {
  /// The latest holders in the claimant's lineage. Its own member is among the peers.
  private(set) var known: Martletpb.HolderTable
  /// The responses of the processes that count for other members of that lineage.
  private(set) var holders: [Martletpb.ClusterStateResponse] = []
  /// The displaced directories of other members that have the claimant's list of voters.
  private(set) var fellows: [Martletpb.HolderReport] = []
  private(set) var otherLineages: [Martletpb.HolderTable] = []
  /// Whether another process counts for the claimant's member.
  private(set) var hasOriginal = false
  private(set) var reachesItself = false
  private let claim: Martletpb.Holder

  /// `lineage` replaces the claimant's own.
  init(_ responses: [Martletpb.ClusterStateResponse], of claimant: Claimant, lineage: UInt64?) {
    claim = claimant.claim
    known = Martletpb.HolderTable(lineage: lineage ?? claimant.recorded.presumedLineage)
    if lineage == nil { known.learn(from: claimant.recorded) }
    let ownVoters: [UInt64] = claimant.members.voters.map(\.id.rawValue)
    var running: [Martletpb.ClusterStateResponse] = []
    for response in responses where response.clusterID == claimant.members.clusterID.rawValue {
      let table: Martletpb.HolderTable = response.holderReport?.holders ?? .earlierRelease
      let isRelated: Bool = table.presumedLineage == known.lineage
      if let report = response.holderReport, report.isDisplaced {
        if response.memberID == claim.memberID {
          if report.instance == claimant.instance { reachesItself = true }
        } else if isRelated, Self.voters(among: response.members) == ownVoters {
          fellows.append(report)
        }
      } else if isRelated {
        known.learn(from: table)
        running.append(response)
      } else {
        otherLineages.append(table)
      }
    }
    for response in running where response.holderReport?.holders?.own.map(known.isReplaced) != true
    {
      if response.memberID == claim.memberID {
        hasOriginal = true
      } else {
        holders.append(response)
      }
    }
  }

  var reports: [Martletpb.HolderReport] { holders.compactMap(\.holderReport) }

  var voterReports: [Martletpb.HolderReport] {
    holders.filter { voters.contains($0.memberID) }.compactMap(\.holderReport)
  }

  var hasEarlierRelease: Bool { holders.contains { $0.holderReport == nil } }

  /// The member list of the most advanced holder.
  private var members: [Membershippb.Member] {
    holders.max { $0.appliedIndex < $1.appliedIndex }?.members ?? []
  }

  private var voters: [UInt64] { Self.voters(among: members) }

  private static func voters(among members: [Membershippb.Member]) -> [UInt64] {
    members.filter { $0.raftAttributes?.isLearner != true }.map(\.id)
  }

  var listedURLs: [String] {
    Array(
      (members.first { $0.id == claim.memberID }?.raftAttributes?.peerURLs ?? []).prefix(
        MemberTable.urlCountMax
      )
    )
  }

  /// Whether the member may have run on in another directory: a peer has seen another process, or later entries.
  func showsLaterRun(of claimant: Claimant) -> Bool {
    guard case .bounded(_, let last) = claimant.bounds else { return true }
    return reports.contains {
      ![0, claimant.lastInstance].contains($0.lastInstance)
        || $0.acknowledgedIndex > last.index.rawValue
    }
  }

  var isOneOfTwoVoters: Bool { voters.count == 2 && voters.contains(claim.memberID) }

  /// Whether every quorum of the previous holder would need one of the members that `counts` selects.
  func blocksEveryQuorum(where counts: (Martletpb.HolderReport) -> Bool) -> Bool {
    let ids = Set(holders.filter { $0.holderReport.map(counts) == true }.map(\.memberID))
    guard isOneOfTwoVoters else { return voters.count(where: ids.contains) > voters.count / 2 }
    // The previous holder may have applied a learner's promotion before the other voter.
    return members.allSatisfy {
      $0.id == claim.memberID || $0.raftAttributes?.isReadReplica == true || ids.contains($0.id)
    }
  }
}
