package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletRaft
import MartletRepair
import MartletReplica

/// Decides whether a data directory that starts in another place than before may act for its member.
/// `Management/PROVENANCE.md` has the rules.
///
/// The owner sends `request` to the processes that it can find, passes their responses to `decide`, and repeats that while the
/// result is `wait`.
package struct CopyCheck: Sendable {
  /// What has changed since the directory last acted for its member.
  package enum Change: Sendable {
    /// The files and the machine are unchanged, but the address differs.
    case address
    /// Other files have the same address.
    case files
    case both
    /// The address differs. The files are the same or on a cloned disk: the machine has booted, and shows no hardware.
    case addressAndBoot
    /// The directory has no record of its files, and the member list has another address.
    case unrecorded

    /// Nil if nothing has changed.
    init?(from record: PlaceRecord, to location: FileLocation, at address: String) {
      let hasSameFiles: Bool? = record.location?.isSame(as: location)
      if hasSameFiles == true, record.incarnations.own?.address == address { return nil }
      self =
        if hasSameFiles == true { .address } else if record.incarnations.own?.isAt(address) == true
        {
          .files
        } else if record.location == nil { .unrecorded } else {
          hasSameFiles == nil ? .addressAndBoot : .both
        }
    }
  }

  package enum Step: Sendable, Equatable {
    /// With `bounds`, the member must follow the rules for repairs, because it may lack votes and entries of the previous incarnation.
    case start(Martletpb.IncarnationTable, bounds: RepairState?)
    /// The original is running.
    case stopAsCopy
    case wait(Obstacle)
  }

  package enum Obstacle: Sendable, Equatable {
    /// Too few voters respond to fence the previous incarnation.
    case quorum
    /// A peer is connected to the previous incarnation.
    case previousIncarnation
    /// Nothing shows that the member is meant to move here.
    case consent
    /// The claim is not durable on enough peers yet.
    case grants
    /// The member's address does not lead to this process.
    case address
  }

  package let change: Change
  package let members: MemberTable
  package let recorded: Martletpb.IncarnationTable
  /// This directory at its current address. It has a number once it asks to replace the previous incarnation.
  package private(set) var claim: Martletpb.Incarnation
  /// Covers the votes and entries in the directory.
  package var bounds = RepairState.unknown
  /// The `PeerGreeting.instance` of this process, and of the last one that has used the directory.
  package var instance: UInt64 = 0
  package var lastInstance: UInt64 = 0
  /// Whether that process had stopped in order when the directory was copied.
  package var hasStopped = false
  /// Whether a current copy takes its member's place without an operator, as in a managed cluster.
  package var movesAutomatically = false
  /// Whether an operator has stated that the previous incarnation will never run again.
  package var isConfirmed = false
  /// Whether a running peer has called this process.
  package var isReached = false

  /// The rounds that copies and originals get to show themselves before their absence counts.
  package static let patienceRounds = 4
  private var round = 0
  /// The member's URLs in its own member list, and in that of its peers.
  private var listed: [String]

  package init(
    _ id: MemberID,
    at address: String,
    _ change: Change,
    recorded: Martletpb.IncarnationTable,
    members: MemberTable
  ) {
    self.change = change
    self.recorded = recorded
    self.members = members
    claim = Martletpb.Incarnation(memberID: id.rawValue, address: address)
    listed = members[id]?.peerURLs ?? []
  }

  /// The URLs at which a response from this process itself shows that its peers would reach it.
  package var ownURLs: [ServerURL] {
    let urls: [ServerURL] = listed.compactMap { try? ServerURL($0) } + (recorded.own?.urls ?? [])
    // During a change to TLS, the member list still has the old scheme.
    return urls + (claim.urls.contains(where: \.isSecure) ? urls.compactMap(\.withTLS) : [])
  }

  /// Whether an operator has listed this address with `member update`.
  private var isListed: Bool { claim.urls.allSatisfy { listed.contains($0.description) } }

  /// Whether the decision needs the peers. Otherwise one request to the previous address is enough.
  package var mayBeCopy: Bool {
    members.members.count > 1
      && (isConfirmed || (change != .address && change != .files) || mustReachItself)
  }

  /// The only voter leads without receiving anything, so its clone could send entries to the original's learners. A directory
  /// without a record of its place has no lineage yet, and is not suspected.
  private var mustReachItself: Bool {
    change == .files && !isConfirmed && members.voters.map(\.id.rawValue) == [claim.memberID]
      && recorded.lineage != Martletpb.IncarnationTable.unknownLineage
  }

  package var request: Martletpb.ClusterStateRequest {
    Martletpb.ClusterStateRequest(
      clusterID: members.clusterID.rawValue,
      lineage: lineage ?? recorded.presumedLineage,
      claim: change == .files && !isConfirmed ? .init(memberID: claim.memberID) : claim
    )
  }

  /// What this process tells other waiting copies.
  package var response: Martletpb.ClusterStateResponse {
    var state = Martletpb.ClusterStateResponse(
      clusterID: members.clusterID.rawValue,
      memberID: claim.memberID
    )
    if movesTogether { state.members = members.members.map { Membershippb.Member($0) } }
    var report = Martletpb.IncarnationReport(instance: instance, bounds: bounds.encoded())
    report.incarnations = .init(lineage: recorded.presumedLineage, own: claim)
    report.mayBeCopy = true
    state.incarnationReport = report
    return state
  }

  /// The lineage that a confirmed directory joins instead of its own.
  private var lineage: UInt64?

  /// `responses` include this process's own only from `ownURLs`. `newLineage` is a random number above
  /// `originalLineage`.
  package mutating func decide(
    _ responses: [Martletpb.ClusterStateResponse],
    newLineage: UInt64
  ) -> Step {
    round += 1
    var survey = IncarnationSurvey(responses, of: self, lineage: lineage)
    if isConfirmed, survey.peers.isEmpty, let other = survey.otherLineages.first {
      lineage = other.lineage
      survey = IncarnationSurvey(responses, of: self, lineage: lineage)
    }
    if survey.hasOriginal { return .stopAsCopy }
    listed = (members[MemberID(claim.memberID)]?.peerURLs ?? []) + survey.listedURLs
    if change == .files, !isConfirmed {
      return !mayBeCopy || survey.reachesItself ? .start(recorded, bounds: nil) : .wait(.address)
    }
    guard mayBeCopy else {
      return .start(
        change == .both ? founding(newLineage, with: []) : tableAtOwnAddress,
        bounds: nil
      )
    }
    // An upgrade must not stop a member whose flags have always differed from the member list.
    if change == .unrecorded, !isConfirmed, survey.reachesItself {
      return .start(tableAtOwnAddress, bounds: nil)
    }
    if survey.reports.contains(where: \.isConnected) { return .wait(.previousIncarnation) }
    // The listed name has followed the directory, so for its peers the member's address is the same.
    if survey.reachesItself, !isListed, !isConfirmed,
      recorded.own.map(survey.known.isReplaced) != true
    {
      return .start(recorded, bounds: nil)
    }
    return moveTogether(survey, newLineage) ?? replaceOriginal(survey)
  }

  private var tableAtOwnAddress: Martletpb.IncarnationTable {
    var table: Martletpb.IncarnationTable = recorded
    if table.own?.address != claim.address { table.own?.moves &+= 1 }
    table.own?.address = claim.address
    return table
  }

  // MARK: All voters are copies

  /// False if the listed URL may lead here at any moment. Such a directory would start in the old lineage.
  private var movesTogether: Bool {
    !isConfirmed && !isListed
      && recorded.own?.urls.allSatisfy { listed.contains($0.description) } == true
  }

  /// Nothing tells a cluster that has moved from a copy whose original is out of reach, so it begins a lineage of its own. The
  /// voter with the lowest ID does that, and the others find themselves in its table.
  private func moveTogether(_ survey: IncarnationSurvey, _ newLineage: UInt64) -> Step? {
    let own: Martletpb.Incarnation = Self.founder(claim)
    for other in survey.otherLineages where !other.firstBounds.isEmpty && other.peers.contains(own)
    {
      var table = Martletpb.IncarnationTable(lineage: other.lineage, own: own)
      table.learn(from: other)
      table.firstBounds = other.firstBounds
      return .start(table, bounds: Self.merged([other.firstBounds]))
    }
    let voters: [UInt64] = members.voters.map(\.id.rawValue)
    let present: [UInt64] = survey.otherCopies.compactMap(\.incarnations?.own?.memberID)
    guard round >= Self.patienceRounds, survey.peers.isEmpty, movesTogether,
      voters.first == claim.memberID, voters.dropFirst().allSatisfy(present.contains)
    else { return nil }
    var table = founding(newLineage, with: survey.otherCopies.compactMap(\.incarnations?.own))
    let ofVoters = survey.otherCopies.filter {
      voters.contains($0.incarnations?.own?.memberID ?? 0)
    }
    let all: RepairState? = Self.merged(ofVoters.map(\.bounds) + [bounds.encoded()])
    table.firstBounds = (all ?? .unknown).encoded()
    return .start(table, bounds: all)
  }

  private func founding(
    _ lineage: UInt64,
    with others: [Martletpb.Incarnation]
  ) -> Martletpb.IncarnationTable {
    var table = Martletpb.IncarnationTable(lineage: lineage, own: Self.founder(claim))
    for other in others { table.record(Self.founder(other)) }
    return table
  }

  private static func founder(_ incarnation: Martletpb.Incarnation) -> Martletpb.Incarnation {
    var first = Martletpb.Incarnation(memberID: incarnation.memberID, address: incarnation.address)
    first.number = 1
    return first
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

  private mutating func replaceOriginal(_ survey: IncarnationSurvey) -> Step {
    let latest: Martletpb.Incarnation = survey.known.incarnation(of: claim.memberID) ?? .init()
    let isClaimed: Bool = latest.address == claim.address && latest.number > 0
    var next: Martletpb.Incarnation = claim
    next.number = latest == claim && isClaimed ? claim.number : latest.number &+ 1
    var table: Martletpb.IncarnationTable = survey.known
    table.peers.removeAll { $0.memberID == claim.memberID }
    table.own = next
    let seen: RepairState? = Self.merged(survey.voterReports.map(\.bounds))
    let isLatest: Bool =
      round >= Self.patienceRounds && !survey.showsLaterRun(of: self)
      && (isClaimed || latest.number == recorded.own?.number ?? 0)
    let isUnsuspected: Bool = isLatest && !survey.reports.contains(where: \.hasSeenCopies)
    // Nothing suggests a second directory, so the member does not wait for a quorum that could fence one.
    let isVouchedFor: Bool =
      isConfirmed || (isListed && isLatest)
      || (change == .addressAndBoot && isUnsuspected && !survey.peers.isEmpty)
    guard survey.blocksEveryQuorum(where: { _ in true }) else {
      if isVouchedFor, round >= Self.patienceRounds { return .start(table, bounds: seen) }
      return .wait(.quorum)
    }
    // Two voters that cannot reach each other could each accept a copy of the other. Only one of them can have outlived the other.
    if survey.isOneOfTwoVoters, !isVouchedFor,
      !hasStopped || survey.voterReports.contains(where: { $0.lastInstance != lastInstance })
    {
      claim.number = 0
      return .wait(.consent)
    }
    if next == claim, survey.blocksEveryQuorum(where: \.isGranted) {
      // The other of two voters has taken part in every election and every commit.
      return .start(table, bounds: survey.isOneOfTwoVoters ? seen ?? .unknown : .unknown)
    }
    // In a move, the original has ended with the state of this copy. In a drill it continues, or its peers have copies too.
    let isMove: Bool =
      movesAutomatically && isUnsuspected && survey.reports.contains { $0.lastInstance != 0 }
    // In a drill, the listed name may lead here only on this machine.
    let isNamed: Bool = survey.reachesItself && isReached
    guard isVouchedFor || isClaimed || isListed || isNamed || isMove else {
      claim.number = 0
      return .wait(.consent)
    }
    claim = next
    return .wait(.grants)
  }
}
