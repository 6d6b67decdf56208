package import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft

// Membership changes: requests, their log entries, and this member's own proposals.
extension ReplicaMachine {
  // MARK: Inputs

  /// Proposes the changes of a block of `ProposalBatch.append(_: MembershipChange)`, like
  /// `receive(proposals:named:)`.
  ///
  /// Only the leader can promote a learner, since it alone knows the learner's progress; other
  /// members refuse with `.notLeader`. They forward all other changes to the leader.
  package func receive(membership block: ByteBlock, named name: ProposalBlockName? = nil) {
    for request in ProposalBatch.requests(in: block) {
      guard let change = request.withUnsafeBytes({ MembershipChange($0) }) else { continue }
      propose(change, request, name)
    }
  }

  /// Proposes a change for which no call waits, or forwards it to the leader. It may be lost on the way.
  package func propose(_ change: MembershipChange) throws(RequestError) {
    if let error = objection(to: change) { throw error }
    var batch = ProposalBatch(epoch: configuration.epoch, capacity: 256)
    batch.append(change, handle: .none)
    receive(membership: batch.take())
  }

  func propose(
    _ change: MembershipChange,
    _ request: SharedBytes,
    _ name: ProposalBlockName? = nil,
    from origin: ForwardedRequest? = nil
  ) {
    let proposals = ProposalForwarder.Held(
      requests: [request],
      change: change,
      byteCount: request.count,
      name: name,
      origin: origin,
      tick: tickCount
    )
    propose(proposals, isUrgent: true)
  }

  /// The reason why this member can neither propose nor forward a change; nil if it can.
  func objection(to change: MembershipChange) -> RequestError? {
    if case .addNamed(let name, _, _) = change.kind {
      return Member.isValidName(name) ? nil : .badMemberName
    }
    guard change.kind == .promote else { return nil }
    do throws(RequestError) {
      try checkPromotion(of: change.memberID)
      return nil
    } catch {
      return error
    }
  }

  /// Proposes to make a learner a voter, on behalf of another member. Throws `.notLeader` unless this
  /// member leads.
  package func proposePromotion(of id: MemberID) throws(RequestError) {
    try checkPromotion(of: id)
    if members[id]?.isLearner != true { throw .notLearner }
    do throws(ProposeError) {
      try raft.propose(MembershipChange(.promote, id).confChange)
    } catch {
      throw RequestError(error)
    }
  }

  private var promotions: PromotionRules {
    PromotionRules(leader: configuration.memberID, members: members, progress: raft.progress)
  }

  private func checkPromotion(of id: MemberID) throws(RequestError) {
    guard status.role == .leader else { throw .notLeader }
    try promotions.check(id, isStrict: configuration.isReconfigurationStrict)
  }

  // MARK: From the log

  /// Applies a configuration entry: to the member table and to Raft, or, when one of them refuses it or
  /// its context does not describe it, to neither.
  func apply(_ change: ConfChange) {
    guard let membership = MembershipChange(change) else { return }
    reply(to: handle(of: change.context)) { (reply: inout ByteWriter) throws(RequestError) in
      var table = members
      var state = confState
      try membership.make(in: &table, &state)
      tables.members = table
      committed.changeMembership(to: raft.applyConfChange(change))
      membership.encodeResponse(header: membershipHeader, members: members, into: &reply)
    }
  }

  private var membershipHeader: Etcdserverpb.ResponseHeader {
    Etcdserverpb.ResponseHeader(
      clusterID: members.clusterID.rawValue,
      memberID: configuration.memberID.rawValue,
      raftTerm: raft.term.rawValue
    )
  }

  /// Responds to the call that has asked this member for its own removal, once a peer rejects it as removed. The leader closes
  /// its connections when it applies the entry, so the commit index may never arrive.
  func confirmOwnRemoval() {
    guard let change = raft.unappliedChange, let removal = MembershipChange(change),
      removal.kind == .remove, removal.memberID == configuration.memberID
    else { return }
    reply(to: handle(of: change.context)) { (reply: inout ByteWriter) throws(RequestError) in
      var table: MemberTable = members
      try removal.make(in: &table)
      removal.encodeResponse(header: membershipHeader, members: table, into: &reply)
    }
  }

  // MARK: Without a request

  /// Whether the log says that this member was removed. The owner stops the member after a while, so
  /// that others can learn of the change first; see `ReplicaDriver.mustStop`.
  package var isRemoved: Bool { members.isRemoved(configuration.memberID) }

  var isReadReplica: Bool { members[configuration.memberID]?.isReadReplica == true }

  /// The newest version that all members understand, such as `3.6`, as determined by the owner; empty while
  /// it is not known. A leader makes it the cluster's version.
  package var agreedVersion: String {
    get { upkeep.agreedVersion }
    set { upkeep.agreedVersion = newValue }
  }

  /// Called with each tick. A leader updates the cluster version and promotes learners here.
  func tickMembers() {
    upkeep.tick(isRemoved: isRemoved)
    guard raft.role == .leader, upkeep.mayProposeAsLeader else { return }
    if !agreedVersion.isEmpty, agreedVersion != members.clusterVersion {
      upkeep.noteLeaderProposal()
      let message = Membershippb.ClusterVersionSetRequest(ver: agreedVersion)
      propose(.clusterVersionSet, message.encoded())
    }
    if !tables.isComparable {
      upkeep.noteLeaderProposal()
      propose(.baseline, [])
    }
    if configuration.promotesLearners, !raft.isConfigurationPending { promoteLearner() }
  }

  /// Proposes this member's name and client URLs until the member table has them.
  func publishIfDue() {
    guard upkeep.mayPublish(version: tables.version), status.leader != .none,
      let known = members[configuration.memberID]
    else { return }
    if known.name == configuration.name && known.clientURLs == configuration.clientURLs {
      return upkeep.notePublished(version: tables.version)
    }
    let message = Membershippb.ClusterMemberAttrSetRequest(
      memberID: configuration.memberID.rawValue,
      memberAttributes: .init(name: configuration.name, clientURLs: configuration.clientURLs)
    )
    if propose(.clusterMemberAttributes, message.encoded()) { upkeep.noteAttributesProposed() }
  }

  private func promoteLearner() {
    guard let learner = promotions.candidate(commit: raft.commit) else { return }
    upkeep.noteLeaderProposal()
    _ = try? raft.propose(MembershipChange(.promote, learner).confChange)
  }
}
