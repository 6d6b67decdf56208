package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletRaft

/// Decides whether a data directory that starts in another place than before may act for its member.
/// `Management/PROVENANCE.md` has the rules.
///
/// The owner sends `request` to the processes that it can find, passes their responses to `decide`, and repeats that while the
/// result is `wait`.
package struct Claimant: Sendable {
  /// What has changed since the directory last acted for its member.
  package enum Change: Sendable {
    /// The files and the machine are unchanged, but the address differs.
    case address
    /// Other files have the same address.
    case files
    case both
    /// The directory has no record of its files, and the member list has another address.
    case unrecorded
  }

  package enum Step: Sendable, Equatable {
    /// With `bounds`, the member must follow the rules for repairs, because it may lack votes and entries of the previous holder.
    case start(Martletpb.HolderTable, bounds: RepairState?)
    /// The original is running.
    case stopAsCopy
    case wait(Obstacle)
  }

  package enum Obstacle: Sendable, Equatable {
    /// Too few voters respond to shut out the previous holder.
    case quorum
    /// A peer is connected to the previous holder.
    case previousHolder
    /// Nothing shows that the member is meant to move here.
    case consent
    /// The claim is not durable on enough peers yet.
    case grants
    /// The member's address does not lead to this process.
    case address
  }

  package let change: Change
  package let members: MemberTable
  package let recorded: Martletpb.HolderTable
  /// This directory at its current address. It has a generation once it asks to replace the previous holder.
  package private(set) var claim: Martletpb.Holder
  /// Covers the votes and entries in the directory.
  package var bounds = RepairState.unknown
  /// The `PeerGreeting.instance` of this process, and of the last one that has used the directory.
  package var instance: UInt64 = 0
  package var lastInstance: UInt64 = 0
  /// Whether that process had stopped in order when the directory was copied.
  package var hasStopped = false
  /// Whether a current copy takes its member's place without an operator, as in a managed cluster.
  package var movesAutomatically = false
  /// Whether an operator has stated that the previous holder will never run again.
  package var isConfirmed = false

  /// The rounds that copies and originals get to show themselves before their absence counts.
  package static let patienceRounds = 4
  private var round = 0

  package init(
    _ id: MemberID,
    at address: String,
    _ change: Change,
    recorded: Martletpb.HolderTable,
    members: MemberTable
  ) {
    (self.change, self.recorded, self.members) = (change, recorded, members)
    claim = Martletpb.Holder(memberID: id.rawValue, address: address)
  }

  /// Whether the decision needs the peers. Otherwise one request to the previous address is enough.
  package var isDisplaced: Bool {
    members.members.count > 1
      && (isConfirmed || change == .both || change == .unrecorded || mustReachItself)
  }

  /// The only voter leads without receiving anything, so its clone could send entries to the original's learners. A directory
  /// of an earlier release has no lineage yet, and is not suspected.
  private var mustReachItself: Bool {
    change == .files && !isConfirmed && members.voters.map(\.id.rawValue) == [claim.memberID]
      && recorded.lineage != Martletpb.HolderTable.unknownLineage
  }

  /// A directory of an earlier release identifies itself by its unknown lineage.
  package var request: Martletpb.ClusterStateRequest {
    let own: UInt64 =
      change == .unrecorded && !isConfirmed ? recorded.lineage : recorded.presumedLineage
    return Martletpb.ClusterStateRequest(
      clusterID: members.clusterID.rawValue,
      lineage: lineage ?? own,
      claim: change == .files && !isConfirmed ? .init(memberID: claim.memberID) : claim
    )
  }

  /// What this process tells other claimants.
  package var report: Martletpb.HolderReport {
    Martletpb.HolderReport(
      holders: .init(lineage: recorded.presumedLineage, own: claim),
      instance: instance,
      isDisplaced: true,
      bounds: bounds.encoded()
    )
  }

  /// The lineage that a confirmed directory joins instead of its own.
  private var lineage: UInt64?

  /// `responses` include this process's own only if the previous address leads to it. `newLineage` is a random number above
  /// `originalLineage`.
  package mutating func decide(
    _ responses: [Martletpb.ClusterStateResponse],
    newLineage: UInt64
  ) -> Step {
    round += 1
    var survey = HolderSurvey(responses, of: self, lineage: lineage)
    if isConfirmed, survey.holders.isEmpty, let other = survey.otherLineages.first {
      lineage = other.lineage
      survey = HolderSurvey(responses, of: self, lineage: lineage)
    }
    if survey.hasOriginal { return .stopAsCopy }
    guard isDisplaced else {
      let isCopied: Bool = change == .both
      return .start(isCopied ? founding(newLineage, with: []) : unchangedHolder, bounds: nil)
    }
    if mustReachItself {
      return survey.reachesItself ? .start(unchangedHolder, bounds: nil) : .wait(.address)
    }
    // An upgrade must not stop a member whose flags have always differed from the member list.
    if change == .unrecorded, !isConfirmed, survey.reachesItself || survey.hasEarlierRelease {
      return .start(unchangedHolder, bounds: nil)
    }
    return moveTogether(survey, newLineage) ?? replaceHolder(survey)
  }

  private var unchangedHolder: Martletpb.HolderTable {
    var table: Martletpb.HolderTable = recorded
    if table.own?.address != claim.address { table.own?.moves &+= 1 }
    table.own?.address = claim.address
    return table
  }

  // MARK: All voters are copies

  /// Nothing tells a cluster that has moved from a copy whose original is out of reach, so it begins a lineage of its own. The
  /// voter with the lowest ID does that, and the others find themselves in its table.
  private func moveTogether(_ survey: HolderSurvey, _ newLineage: UInt64) -> Step? {
    let own: Martletpb.Holder = Self.founder(claim)
    for other in survey.otherLineages where !other.firstBounds.isEmpty && other.peers.contains(own)
    {
      var table = Martletpb.HolderTable(lineage: other.lineage, own: own)
      table.learn(from: other)
      table.firstBounds = other.firstBounds
      return .start(table, bounds: Self.merged([other.firstBounds]))
    }
    let voters: [UInt64] = members.voters.map(\.id.rawValue)
    let present: [UInt64] = survey.fellows.compactMap(\.holders?.own?.memberID)
    guard round >= Self.patienceRounds, survey.holders.isEmpty, !isConfirmed,
      voters.first == claim.memberID, voters.dropFirst().allSatisfy(present.contains)
    else { return nil }
    var table = founding(newLineage, with: survey.fellows.compactMap(\.holders?.own))
    let ofVoters = survey.fellows.filter { voters.contains($0.holders?.own?.memberID ?? 0) }
    let all: RepairState? = Self.merged(ofVoters.map(\.bounds) + [bounds.encoded()])
    table.firstBounds = (all ?? .unknown).encoded()
    return .start(table, bounds: all)
  }

  private func founding(_ lineage: UInt64, with others: [Martletpb.Holder]) -> Martletpb.HolderTable
  {
    var table = Martletpb.HolderTable(lineage: lineage, own: Self.founder(claim))
    for other in others { table.record(Self.founder(other)) }
    return table
  }

  private static func founder(_ holder: Martletpb.Holder) -> Martletpb.Holder {
    Martletpb.Holder(memberID: holder.memberID, generation: 1, address: holder.address)
  }

  /// Omits the bounds of damaged logs, which no candidate could reach. Their members apply them in their own repairs.
  private static func merged(_ encoded: [[UInt8]]) -> RepairState? {
    encoded.map(RepairState.init(decoding:)).reduce(nil) { (all, next) -> RepairState? in
      guard case .bounded(_, let floor) = next, floor != LogPosition(endOf: floor.term) else {
        return all
      }
      return next.merged(with: all)
    }
  }

  // MARK: One copy replaces its original

  private mutating func replaceHolder(_ survey: HolderSurvey) -> Step {
    if survey.reports.contains(where: \.isConnected) { return .wait(.previousHolder) }
    let latest: Martletpb.Holder = survey.known.holder(of: claim.memberID) ?? .init()
    let isClaimed: Bool = latest.address == claim.address && latest.generation > 0
    var next: Martletpb.Holder = claim
    next.generation = latest == claim && isClaimed ? claim.generation : latest.generation &+ 1
    var table: Martletpb.HolderTable = survey.known
    table.peers.removeAll { $0.memberID == claim.memberID }
    table.own = next
    let seen: RepairState? = Self.merged(survey.voterReports.map(\.bounds))
    guard survey.blocksEveryQuorum(where: { _ in true }) else {
      // Earlier releases cannot shut out a holder, so `member update` is enough for them, as it is for etcd.
      let isVouchedFor: Bool = isConfirmed || (survey.hasEarlierRelease && survey.listsClaim)
      if isVouchedFor, round >= Self.patienceRounds { return .start(table, bounds: seen) }
      return .wait(survey.hasEarlierRelease ? .consent : .quorum)
    }
    // Two voters that cannot reach each other could each accept a copy of the other. Only one of them can have outlived the other.
    if survey.isOneOfTwoVoters, !isConfirmed,
      !hasStopped || survey.voterReports.contains(where: { $0.lastInstance != lastInstance })
    {
      claim.generation = 0
      return .wait(.consent)
    }
    if next == claim, survey.blocksEveryQuorum(where: \.isGranted) {
      // The other of two voters has taken part in every election and every commit.
      return .start(table, bounds: survey.isOneOfTwoVoters ? seen ?? .unknown : .unknown)
    }
    guard isConfirmed || isClaimed || survey.listsClaim || isCurrent(survey, latest) else {
      claim.generation = 0
      return .wait(.consent)
    }
    claim = next
    return .wait(.grants)
  }

  /// Whether the original has ended with the state of this copy, as in a move. In a drill it continues, or its peers have
  /// copies too.
  private func isCurrent(_ survey: HolderSurvey, _ latest: Martletpb.Holder) -> Bool {
    guard movesAutomatically, round >= Self.patienceRounds, case .bounded(_, let last) = bounds,
      latest.generation == recorded.own?.generation ?? 0
    else { return false }
    let instances: [UInt64] = survey.reports.map(\.lastInstance).filter { $0 != 0 }
    return Set(instances) == [lastInstance]
      && survey.reports.allSatisfy {
        !$0.hasSeenCopies && $0.acknowledgedIndex <= last.index.rawValue
      }
  }
}
