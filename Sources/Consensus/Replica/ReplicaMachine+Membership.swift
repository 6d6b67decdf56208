package import MartletBase
import MartletMVCC
package import MartletMembership
package import MartletProto
import MartletRaft

// The membership: changes that are requested, their entries in the log, and what this member proposes
// by itself.
extension ReplicaMachine {
  // MARK: Inputs

  /// Proposes the changes of a block of `ProposalBatch.append(_: MembershipChange)`, like
  /// `receive(proposals:named:)`.
  ///
  /// Only the leader can promote a learner, since it alone knows how far the learner's log is; other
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

  /// Why this member cannot propose a change, nor send it to the leader.
  func objection(to change: MembershipChange) -> RequestError? {
    if case .addNamed(let name, _, _) = change.kind {
      guard tables.featureLevel >= .memberRoles else { return .featureLevelTooLow }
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

  /// A learner may become a voter when it has this share of the leader's log.
  private static let readyShare = 0.9
  /// A learner is promoted without a request only if it lacks no more than this many committed entries.
  private static let promotionLagEntriesMax: UInt64 = 1000

  private func checkPromotion(of id: MemberID) throws(RequestError) {
    guard status.role == .leader else { throw .notLeader }
    guard members[id] != nil, let learner = progress(of: id) else { throw .memberNotFound }
    guard members[id]?.isReadReplica == false else { throw .readReplicaNotPromotable }
    guard isReady(learner) else { throw .learnerNotReady }
    if configuration.isReconfigurationStrict, !members.allowsPromoting(id) {
      throw .notEnoughStarted
    }
  }

  private func progress(of id: MemberID) -> Progress? {
    raft.progress.first { $0.id == id }
  }

  private func isReady(_ learner: Progress) -> Bool {
    let own = progress(of: configuration.memberID)?.match ?? .zero
    return Double(learner.match.rawValue) >= Double(own.rawValue) * Self.readyShare
  }

  // MARK: From the log

  /// Applies a configuration entry: to the member table and to Raft, or, when one of them refuses it or
  /// its context does not describe it, to neither.
  func apply(_ change: ConfChange) {
    guard let membership = MembershipChange(change) else { return }
    reply(to: handle(of: change.context)) { (reply: inout ByteWriter) throws(RequestError) in
      var (table, state) = (members, confState)
      try membership.make(in: &table, &state)
      tables.members = table
      committed.changeMembership(to: raft.applyConfChange(change))
      encodeAnswer(to: membership, into: &reply)
    }
  }

  private func encodeAnswer(to change: MembershipChange, into reply: inout ByteWriter) {
    let header = Etcdserverpb.ResponseHeader(
      clusterID: members.clusterID.rawValue,
      memberID: configuration.memberID.rawValue,
      raftTerm: raft.term.rawValue
    )
    let list = members.members.map { Etcdserverpb.Member($0) }
    switch change.kind {
    case .add, .addNamed:
      let added = members[change.memberID].map { Etcdserverpb.Member($0) }
      Etcdserverpb.MemberAddResponse(header: header, member: added, members: list)
        .encode(into: &reply)
    case .remove:
      Etcdserverpb.MemberRemoveResponse(header: header, members: list).encode(into: &reply)
    case .update:
      Etcdserverpb.MemberUpdateResponse(header: header, members: list).encode(into: &reply)
    case .promote:
      Etcdserverpb.MemberPromoteResponse(header: header, members: list).encode(into: &reply)
    }
  }

  func applyAttributes(_ request: InternalRequest) {
    guard
      let message = try? Membershippb.ClusterMemberAttrSetRequest(decoding: request.request),
      let attributes = message.memberAttributes
    else { return }
    // An unknown or removed member publishing itself changes nothing.
    try? tables.members.setAttributes(
      MemberID(message.memberID),
      name: attributes.name,
      clientURLs: attributes.clientURLs
    )
  }

  func applyClusterVersion(_ request: InternalRequest) {
    guard let message = try? Membershippb.ClusterVersionSetRequest(decoding: request.request),
      message.ver != members.clusterVersion
    else { return }
    tables.members.setClusterVersion(message.ver)
  }

  // MARK: Without a request

  /// Whether the log says that this member was removed. The owner stops the member after a while, so
  /// that others can learn of the change first; see `ReplicaDriver.mustStop`.
  package var isRemoved: Bool { members.isRemoved(configuration.memberID) }

  var isReadReplica: Bool { members[configuration.memberID]?.isReadReplica == true }

  /// The newest version that all members understand, such as `3.6`, as the owner found out; empty while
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
      upkeep.pauseLeaderProposals(ticks: configuration.raft.electionTimeoutTicks)
      let message = Membershippb.ClusterVersionSetRequest(ver: agreedVersion)
      propose(.clusterVersionSet, message.encoded())
    }
    if !tables.isComparable {
      upkeep.pauseLeaderProposals(ticks: configuration.raft.electionTimeoutTicks)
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
    if propose(.clusterMemberAttributes, message.encoded()) {
      // A forwarded proposal may be lost when the leader changes; then it is repeated after this pause.
      upkeep.pausePublishing(ticks: 2 * configuration.raft.electionTimeoutTicks)
    }
  }

  private func promoteLearner() {
    for learner in members.promotableLearners where learner.isStarted {
      guard let progress = progress(of: learner.id), progress.isRecentlyActive,
        progress.state == .replicate, isReady(progress),
        progress.match + Self.promotionLagEntriesMax >= raft.commit,
        members.allowsPromoting(learner.id)
      else { continue }
      upkeep.pauseLeaderProposals(ticks: configuration.raft.electionTimeoutTicks)
      _ = try? raft.propose(MembershipChange(.promote, learner.id).confChange)
      return
    }
  }
}

extension Etcdserverpb.Member {
  /// The member as clients see it.
  package init(_ member: Member) {
    self.init()
    id = member.id.rawValue
    name = member.name
    peerURLs = member.peerURLs
    clientURLs = member.clientURLs
    isLearner = member.isLearner
  }
}

extension Martletpb.ListedMember {
  /// The member with the properties that etcd's member list lacks.
  package init(_ member: Member) {
    self.init(
      member: Etcdserverpb.Member(member),
      isReadReplica: member.isReadReplica,
      reservedName: member.reservedName
    )
  }
}
