import MartletBase
import MartletMembership
import MartletProto
import MartletReplica

/// A simple model of the membership: what every member must know after it has applied the same entries.
struct MembershipModel: Equatable {
  /// The members in ascending order of their IDs. `removed` has the same order.
  private(set) var members: [Member] = []
  private(set) var removed: [MemberID] = []

  init(founding table: MemberTable) {
    members = table.members.map { Member(id: $0.id, name: $0.name, peerURLs: $0.peerURLs) }
  }

  subscript(id: MemberID) -> Member? { members.first { $0.id == id } }

  var voters: [MemberID] { members.filter { !$0.isLearner }.map(\.id) }
  var learners: [MemberID] { members.filter(\.isLearner).map(\.id) }

  /// Applies a change and returns nil, or returns why it is rejected and changes nothing.
  mutating func apply(_ change: MembershipChange) -> RequestError? {
    let id = change.memberID
    let index = members.firstIndex { $0.id == id }
    if removed.contains(id) { return .memberNotFound }
    func isTaken(_ urls: [String]) -> Bool {
      members.contains { $0.id != id && $0.peerURLs.contains(where: urls.contains) }
    }
    switch change.kind {
    case .add(let urls, let isLearner):
      if index != nil { return .memberIDExists }
      if isTaken(urls) { return .peerURLExists }
      let promotable = members.count { $0.isLearner && !$0.isReadReplica }
      if isLearner, promotable >= change.learnersMax { return .tooManyLearners }
      members.append(Member(id: id, peerURLs: urls, isLearner: isLearner))
      members.sort { $0.id < $1.id }
    case .addNamed(let name, let urls, let isReadReplica):
      if index != nil { return .memberIDExists }
      if isTaken(urls) { return .peerURLExists }
      if members.contains(where: { [$0.name, $0.reservedName].contains(name) }) {
        return .memberNameExists
      }
      var member = Member(id: id, peerURLs: urls, isLearner: true, reservedName: name)
      member.isReadReplica = isReadReplica
      members.append(member)
      members.sort { $0.id < $1.id }
    case .remove:
      guard let index else { return .memberNotFound }
      if voters == [id] { return .notEnoughStarted }
      members.remove(at: index)
      removed.append(id)
      removed.sort()
    case .update(let urls):
      guard let index else { return .memberNotFound }
      if isTaken(urls) { return .peerURLExists }
      members[index].peerURLs = urls
    case .promote:
      guard let index else { return .memberNotFound }
      guard members[index].isLearner else { return .notLearner }
      members[index].isLearner = false
      members[index].isReadReplica = false
    }
    return nil
  }

  /// Records the name and client URLs that a member has published.
  mutating func publish(_ id: MemberID, name: String, clientURLs: [String]) {
    guard let index = members.firstIndex(where: { $0.id == id }) else { return }
    members[index].name = name
    members[index].clientURLs = clientURLs
  }

  /// Whether a member's table has the same content.
  func matches(_ table: MemberTable) -> Bool {
    removed == table.removedIDs && members == table.members
  }

  /// The member list in the response to a change.
  var list: Oracle.Outcome {
    let listed = members.map {
      Etcdserverpb.Member(
        id: $0.id.rawValue,
        name: $0.name,
        peerURLs: $0.peerURLs,
        clientURLs: $0.clientURLs,
        isLearner: $0.isLearner
      )
    }
    return .message(Etcdserverpb.MemberListResponse(members: listed).encoded())
  }

  // MARK: What an operator checks before a change

  private func started(except id: MemberID = .none) -> Int {
    members.count { !$0.isLearner && $0.isStarted && $0.id != id }
  }

  /// Whether the started voters would be a quorum with one more voter. A single started voter may always get
  /// a second one.
  var allowsAddingVoter: Bool {
    let count = voters.count + 1
    return started() >= count / 2 + 1 || count == 2 && started() == 1
  }

  func allowsRemoving(_ id: MemberID) -> Bool {
    if self[id]?.isLearner ?? true { return true }
    return started(except: id) >= (voters.count - 1) / 2 + 1
  }
}
