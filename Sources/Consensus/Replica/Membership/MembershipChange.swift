package import MartletBase
import MartletInternalProto
package import MartletMembership
import MartletProto
package import MartletRaft

/// A requested change of the membership. The log carries it as a `MembershipChangeRequest` in the context of a configuration entry.
package struct MembershipChange: Sendable, Hashable {
  package enum Kind: Sendable, Hashable {
    case add(peerURLs: [String], isLearner: Bool)
    /// Adds a learner and reserves its name. `learnersMax` does not apply.
    case addNamed(name: String, peerURLs: [String], isReadReplica: Bool)
    case remove
    case update(peerURLs: [String])
    case promote
  }

  package var memberID: MemberID
  package var kind: Kind
  /// The most learners, apart from read replicas, that there may be after one is added. It travels with the
  /// change, so that members started with different flags agree.
  package var learnersMax: Int

  package init(_ kind: Kind, _ memberID: MemberID, learnersMax: Int = .max) {
    self.kind = kind
    self.memberID = memberID
    self.learnersMax = learnersMax
  }

  // MARK: Bytes

  /// Appends all but handle and header.
  func encode(into writer: inout ByteWriter) {
    var message = Etcdserverpb.MembershipChangeRequest()
    message.learnersMax = learnersMax == .max ? 0 : UInt64(learnersMax)
    message.memberID = memberID.rawValue
    switch kind {
    case .add(let peerURLs, let isLearner):
      message.request = .add(.init(peerURLs: peerURLs, isLearner: isLearner))
    case .addNamed(let name, let peerURLs, let isReadReplica):
      message.request =
        .addNamed(.init(peerURLs: peerURLs, isReadReplica: isReadReplica, reservedName: name))
    case .remove: message.request = .remove(.init())
    case .update(let peerURLs): message.request = .update(.init(peerURLs: peerURLs))
    case .promote: message.request = .promote(.init())
    }
    message.encode(into: &writer)
  }

  /// Reads the context of a configuration entry; nil when it holds no change that this build knows.
  package init?(_ context: UnsafeRawBufferPointer) {
    guard let message = try? Etcdserverpb.MembershipChangeRequest(decoding: context),
      let request = message.request, message.memberID != 0
    else { return nil }
    let kind: Kind =
      switch request {
      case .add(let added): .add(peerURLs: added.peerURLs, isLearner: added.isLearner)
      case .addNamed(let added):
        .addNamed(
          name: added.reservedName,
          peerURLs: added.peerURLs,
          isReadReplica: added.isReadReplica
        )
      case .remove: .remove
      case .update(let updated): .update(peerURLs: updated.peerURLs)
      case .promote: .promote
      }
    let learnersMax: Int = message.learnersMax == 0 ? .max : Int(clamping: message.learnersMax)
    self.init(kind, MemberID(message.memberID), learnersMax: learnersMax)
  }

  // MARK: Effect

  /// The configuration change whose context is `context`, this change's bytes.
  package func confChange(context: SharedBytes) -> ConfChange {
    ConfChange(raftKind, memberID, context: context)
  }

  private var raftKind: ConfChange.Kind {
    switch kind {
    case .add(_, let isLearner): isLearner ? .addLearner : .addVoter
    case .addNamed: .addLearner
    case .remove: .removeNode
    case .update: .updateNode
    case .promote: .addVoter
    }
  }

  /// Reads the context of a configuration change; nil when it does not describe the same change.
  package init?(_ change: ConfChange) {
    guard let described = change.context.withUnsafeBytes({ MembershipChange($0) }),
      described.raftKind == change.kind, described.memberID == change.member
    else { return nil }
    self = described
  }

  /// The configuration change when no call waits for it.
  package var confChange: ConfChange {
    var writer = ByteWriter(capacity: 64)
    encode(into: &writer)
    return confChange(context: SharedBytes(copying: writer.bytes))
  }

  /// Makes the change in the member table, or throws and leaves the table as it was.
  package func make(in members: inout MemberTable) throws(RequestError) {
    do throws(MembershipError) {
      switch kind {
      case .add(let peerURLs, let isLearner):
        var changed = members
        try changed.add(Member(id: memberID, peerURLs: peerURLs, isLearner: isLearner))
        if isLearner && changed.promotableLearners.count > learnersMax { throw .tooManyLearners }
        members = changed
      case .addNamed(let name, let peerURLs, let isReadReplica):
        var changed = members
        try changed.add(
          Member(
            id: memberID,
            peerURLs: peerURLs,
            isLearner: true,
            isReadReplica: isReadReplica,
            reservedName: name
          )
        )
        if members.isNameTaken(name) { throw .nameExists(name) }
        members = changed
      case .remove:
        try members.remove(memberID)
      case .update(let peerURLs):
        try members.update(memberID, peerURLs: peerURLs)
      case .promote:
        try members.promote(memberID)
      }
    } catch {
      throw RequestError(error)
    }
  }

  /// Whether the table shows the effect of the change.
  package func isInEffect(in members: MemberTable) -> Bool {
    guard let member = members[memberID] else {
      return kind == .remove && members.isRemoved(memberID)
    }
    switch kind {
    case .add(let peerURLs, _), .update(let peerURLs): return Set(member.peerURLs) == Set(peerURLs)
    case .addNamed(let name, let peerURLs, _):
      return member.reservedName == name && Set(member.peerURLs) == Set(peerURLs)
    case .remove: return false
    case .promote: return !member.isLearner
    }
  }

  /// Makes the change in the table and in Raft's membership, or in neither.
  package func make(
    in members: inout MemberTable,
    _ confState: inout ConfState
  ) throws(RequestError) {
    var table = members
    try make(in: &table)
    // Nil when the last voter would be removed.
    guard let changed = confState.after(ConfChange(raftKind, memberID)) else {
      throw .notEnoughStarted
    }
    confState = changed
    members = table
  }
}

extension RequestError {
  package init(_ error: MembershipError) {
    switch error {
    case .removed, .notFound: self = .memberNotFound
    case .idExists: self = .memberIDExists
    case .peerURLExists: self = .peerURLExists
    case .badPeerURLs, .tooManyClientURLs: self = .badMemberURLs
    case .nameExists: self = .memberNameExists
    case .notLearner: self = .notLearner
    case .tooManyLearners: self = .tooManyLearners
    case .tooManyMembers: self = .tooManyRequests
    }
  }
}

extension ProposalBatch {
  /// Adds a change of the membership. Such a block is for `ReplicaMachine.receive(membership:)`.
  package mutating func append(_ change: MembershipChange, handle: RequestHandle) {
    appendFrame(handle: handle) { change.encode(into: &$0) }
  }
}
