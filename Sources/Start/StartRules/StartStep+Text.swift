import MartletBase
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica

extension StartStep {
  package var summary: String { outline.summary }

  /// `action` is for scripts.
  package var outline: (action: String, summary: String) {
    let copied: String = "the directory was copied from a running member, and may lack the writes"
    return switch self {
    case .discover, .ask, .listen: ("join", "the member gets the member list from its peers")
    case .takeOver: ("take-over", "the member takes over etcd's data")
    case .claim: ("move", "the member has moved, and waits until its peers accept that")
    case .keepStore: ("restart", "\(copied) during the copy; the newer of its two stores is used")
    case .reconcileLog(nil, _): ("restart", "\(copied) during the copy")
    case .reconcileLog(let mark?, _):
      (
        "restart",
        "\(copied) after log entry \(mark.index): those during the copy, and up to ten seconds before it"
      )
    case .rewriteIdentity(_, let damage), .beginRepair(let damage, _, _),
      .reloadStandby(let damage):
      ("repair", "the member repairs itself, because \(damage)")
    case .becomeStandby: ("standby", "the member loads the backup as a standby")
    case .completePromotion: ("restart", "the standby completes its promotion")
    case .open(let plan) where plan.divergence != nil:
      ("diverged", "the member has a second history, and waits for an operator")
    case .open(let plan) where plan.force == .applies:
      (
        "force",
        "member \(plan.owner.memberID) removes all other members, unless they have a quorum and list it here"
      )
    case .open(let plan) where plan.firstMetadata?.applied.confState.voters.isEmpty == false:
      (
        "found",
        "member \(plan.owner.memberID) founds the new, empty cluster \(plan.owner.clusterID)"
      )
    case .open(let plan) where plan.repair == nil:
      (
        "restart",
        "member \(plan.owner.memberID) of cluster \(plan.owner.clusterID) restarts with its data"
      )
    case .open, .continueRepair, .acceptOffer, .freeSpace, .recordDivergence:
      ("repair", "the member continues its repair")
    }
  }
}

extension StartFacts {
  /// Warnings about flags that the directory overrules, and about writes that it may have lost.
  package func warnings(for plan: StartPlan) -> [String] {
    var warnings: [String] = []
    if let data = directory.data, known?.hasVotingPeer != true, !flags.isStandby,
      data.isLiveCopy || data.isLogCopy && directory.place?.hasStopped == false
    {
      warnings.append(
        "the log in \(logPath) is a copy, and the member had not stopped cleanly; writes after the "
          + "moment of the copy may be lost. The log ends at entry \(data.log?.lastIndex ?? .zero)"
      )
    }
    if plan.force == .needless {
      warnings.append("--force-new-cluster is not applied, because the other members have a quorum")
    }
    if plan.force == .spent {
      warnings.append(
        "--force-new-cluster is ignored because it acts only at one start; remove the flag. To force a new "
          + "cluster again, start once without the flag, or delete \(StateFile.forcedNewCluster.path(in: flags.path))"
      )
    }
    if flags.isStandby, directory.standby == .promoted {
      warnings.append("--standby-of is ignored, because this member was promoted; remove the flag")
    }
    if let wanted = flags.founding?.clusterID, wanted != plan.owner.clusterID,
      directory.data?.log?.lastIndex == .zero, !flags.isStandby
    {
      warnings.append(
        "--initial-cluster-token and --initial-cluster are ignored: the data directory was created "
          + "with other values. It holds no data yet; use an empty data directory to start with these"
      )
    }
    return warnings
  }
}
