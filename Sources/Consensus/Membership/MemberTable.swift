package import MartletBase

/// The present members of the cluster, with what is known of each, and the IDs of removed ones. A value
/// without I/O, changed only by applied log entries, so that it is equal on every member at equal
/// indexes.
///
/// Each change either succeeds or throws and leaves the table as it was.
package struct MemberTable: Hashable, Sendable {
  package let clusterID: ClusterID
  /// In ascending order of ID.
  package private(set) var members: [Member] = []
  /// IDs that may never be used again. Ascending.
  package private(set) var removedIDs: [MemberID] = []
  /// The version that all members understand, such as `3.6`; empty until the leader has determined it.
  package private(set) var clusterVersion = ""

  /// The most members that a table may hold, and the most URLs of one kind for each member.
  package static let memberCountMax = 1024
  package static let urlCountMax = 64

  /// The table of a cluster without members yet.
  package init(clusterID: ClusterID) {
    self.clusterID = clusterID
  }

  /// The table of a new cluster. Every founder computes the same one.
  package init(founding cluster: InitialCluster, token: String) throws(MembershipError) {
    let founders = cluster.entries.map { Member(founding: $0, token: token) }
    self.init(clusterID: .founded(by: founders.map(\.id)))
    for member in founders { try add(member) }
  }

  init(
    clusterID: ClusterID,
    members: [Member],
    removedIDs: [MemberID],
    clusterVersion: String
  ) {
    self.clusterID = clusterID
    self.members = members
    self.removedIDs = removedIDs
    self.clusterVersion = clusterVersion
  }

  /// Removes all names. Each member publishes its own when it starts.
  package mutating func forgetNames() {
    for index in members.indices { members[index].name = "" }
  }

  /// Records the version at which the cluster works.
  package mutating func setClusterVersion(_ version: String) {
    clusterVersion = version
  }

  package subscript(id: MemberID) -> Member? {
    position(of: id).map { members[$0] }
  }

  /// The member called `name`; none when the name is empty.
  package func member(named name: String) -> Member? {
    name.isEmpty ? nil : members.first { $0.name == name }
  }

  package func isRemoved(_ id: MemberID) -> Bool {
    let index = removedIDs.partitionPoint { $0 < id }
    return index < removedIDs.count && removedIDs[index] == id
  }

  package var voters: [Member] { members.filter { !$0.isLearner } }
  /// All members without a vote, including read replicas.
  package var learners: [Member] { members.filter(\.isLearner) }
  /// The learners that may become voters.
  package var promotableLearners: [Member] { members.filter { $0.isLearner && !$0.isReadReplica } }

  /// Whether a member has published or reserved the name.
  package func isNameTaken(_ name: String) -> Bool {
    !name.isEmpty && members.contains { $0.name == name || $0.reservedName == name }
  }

  private func position(of id: MemberID) -> Int? {
    let index = members.partitionPoint { $0.id < id }
    return index < members.count && members[index].id == id ? index : nil
  }

  private func knownPosition(of id: MemberID) throws(MembershipError) -> Int {
    if isRemoved(id) { throw .removed(id) }
    guard let index = position(of: id) else { throw .notFound(id) }
    return index
  }

  private func checkPeerURLs(
    _ urls: [String],
    exceptOf id: MemberID?
  ) throws(MembershipError) {
    guard !urls.isEmpty, urls.count <= Self.urlCountMax else { throw .badPeerURLs }
    for url in urls {
      do { _ = try ServerURL(url) } catch { throw .badPeerURLs }
    }
    for member in members where member.id != id {
      for url in member.peerURLs where urls.contains(url) { throw .peerURLExists(url) }
    }
  }

  /// Adds a member, as a voter or a learner.
  ///
  /// Throws `.removed`, `.idExists`, `.badPeerURLs`, `.peerURLExists` or `.tooManyMembers`. Names are not
  /// checked, since members may publish equal ones.
  package mutating func add(_ member: Member) throws(MembershipError) {
    precondition(member.id != .none)
    if isRemoved(member.id) { throw .removed(member.id) }
    if position(of: member.id) != nil { throw .idExists(member.id) }
    try checkPeerURLs(member.peerURLs, exceptOf: nil)
    guard members.count < Self.memberCountMax else { throw .tooManyMembers }
    members.insert(member, at: members.partitionPoint { $0.id < member.id })
  }

  /// Removes a member; its ID is never used again. Throws `.removed` or `.notFound`.
  package mutating func remove(_ id: MemberID) throws(MembershipError) {
    members.remove(at: try knownPosition(of: id))
    removedIDs.insert(id, at: removedIDs.partitionPoint { $0 < id })
  }

  /// Records the ID of a member that was removed earlier.
  package mutating func noteRemoved(_ id: MemberID) {
    guard position(of: id) == nil, !isRemoved(id) else { return }
    removedIDs.insert(id, at: removedIDs.partitionPoint { $0 < id })
  }

  /// Replaces a member's peer URLs; name, client URLs and the learner flag stay.
  ///
  /// Throws `.removed`, `.notFound`, `.badPeerURLs` or `.peerURLExists`.
  package mutating func update(
    _ id: MemberID,
    peerURLs: [String]
  ) throws(MembershipError) {
    let index = try knownPosition(of: id)
    try checkPeerURLs(peerURLs, exceptOf: id)
    members[index].peerURLs = peerURLs.sorted(by: lexicallyByBytes)
  }

  /// Makes a learner a voter. Throws `.removed`, `.notFound` or `.notLearner`.
  ///
  /// No leader proposes this for a read replica, but one that continues alone after a disaster needs it.
  package mutating func promote(_ id: MemberID) throws(MembershipError) {
    let index = try knownPosition(of: id)
    guard members[index].isLearner else { throw .notLearner(id) }
    members[index].isLearner = false
    members[index].isReadReplica = false
  }

  /// Records the name and the client URLs that a started member publishes. Throws `.removed`,
  /// `.notFound` or `.tooManyClientURLs`.
  package mutating func setAttributes(
    _ id: MemberID,
    name: String,
    clientURLs: [String]
  ) throws(MembershipError) {
    let index = try knownPosition(of: id)
    guard clientURLs.count <= Self.urlCountMax else { throw .tooManyClientURLs }
    members[index].name = name
    members[index].clientURLs = clientURLs
  }
}

/// Why a change of membership was refused.
package enum MembershipError: Error, Hashable, Sendable {
  /// The ID belonged to a member that was removed.
  case removed(MemberID)
  case notFound(MemberID)
  case idExists(MemberID)
  /// The URL belongs to another member.
  case peerURLExists(String)
  /// There is no URL, there are too many, or one is not valid.
  case badPeerURLs
  /// Another member has published or reserved the name.
  case nameExists(String)
  case tooManyClientURLs
  case notLearner(MemberID)
  case tooManyMembers
  case tooManyLearners
}

extension Array {
  /// The first index whose element does not satisfy `precedes`; the array must be ordered by it.
  func partitionPoint(_ precedes: (Element) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = low + (high - low) / 2
      if precedes(self[middle]) { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
