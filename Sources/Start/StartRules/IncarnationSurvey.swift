import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica

/// One round of responses to a `CopyCheck`, sorted by who has sent them.
struct IncarnationSurvey {
  /// The latest incarnations in the directory's lineage. Its own member is among the peers.
  private(set) var known: Martletpb.IncarnationTable
  /// The responses of the processes that count for other members of that lineage.
  private(set) var peers: [Martletpb.ClusterStateResponse] = []
  /// The waiting copies of other members that have the same list of voters.
  private(set) var otherCopies: [Martletpb.IncarnationReport] = []
  private(set) var otherLineages: [Martletpb.IncarnationTable] = []
  /// Whether another process counts for the directory's member.
  private(set) var hasOriginal = false
  private(set) var reachesItself = false
  private let claim: Martletpb.Incarnation

  /// `lineage` replaces the directory's own.
  init(_ responses: [Martletpb.ClusterStateResponse], of copyCheck: CopyCheck, lineage: UInt64?) {
    claim = copyCheck.claim
    known = Martletpb.IncarnationTable(lineage: lineage ?? copyCheck.recorded.presumedLineage)
    if lineage == nil { known.learn(from: copyCheck.recorded) }
    let ownVoters: [UInt64] = copyCheck.members.voters.map(\.id.rawValue)
    var running: [Martletpb.ClusterStateResponse] = []
    for response in responses where response.clusterID == copyCheck.members.clusterID.rawValue {
      let table: Martletpb.IncarnationTable =
        response.incarnationReport?.incarnations ?? .original
      let isRelated: Bool = table.presumedLineage == known.lineage
      if let report = response.incarnationReport, report.mayBeCopy {
        if response.memberID == claim.memberID {
          if report.instance == copyCheck.instance { reachesItself = true }
        } else if isRelated, Self.voters(among: response.members) == ownVoters {
          otherCopies.append(report)
        }
      } else if isRelated {
        known.learn(from: table)
        running.append(response)
      } else {
        otherLineages.append(table)
      }
    }
    for response in running
    where response.incarnationReport?.incarnations?.own.map(known.isReplaced) != true {
      if response.memberID == claim.memberID {
        hasOriginal = true
      } else {
        peers.append(response)
      }
    }
  }

  var reports: [Martletpb.IncarnationReport] { peers.compactMap(\.incarnationReport) }

  var voterReports: [Martletpb.IncarnationReport] {
    peers.filter { voters.contains($0.memberID) }.compactMap(\.incarnationReport)
  }

  /// The member list of the most advanced peer.
  private var members: [Membershippb.Member] {
    peers.max { $0.appliedIndex < $1.appliedIndex }?.members ?? []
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
  func showsLaterRun(of copyCheck: CopyCheck) -> Bool {
    guard case .bounded(_, let last) = copyCheck.bounds else { return true }
    return reports.contains {
      ![0, copyCheck.lastInstance].contains($0.lastInstance)
        || $0.acknowledgedIndex > last.index.rawValue
    }
  }

  var isOneOfTwoVoters: Bool { voters.count == 2 && voters.contains(claim.memberID) }

  /// Whether every quorum of the previous incarnation would need one of the members that `counts` selects.
  func blocksEveryQuorum(where counts: (Martletpb.IncarnationReport) -> Bool) -> Bool {
    let ids = Set(peers.filter { $0.incarnationReport.map(counts) == true }.map(\.memberID))
    guard isOneOfTwoVoters else { return voters.count(where: ids.contains) > voters.count / 2 }
    // The previous incarnation may have applied a learner's promotion before the other voter.
    return members.allSatisfy {
      $0.id == claim.memberID || $0.raftAttributes?.isReadReplica == true || ids.contains($0.id)
    }
  }
}
