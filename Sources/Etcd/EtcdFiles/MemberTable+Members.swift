import MartletBase
package import MartletMembership
package import MartletRaft

extension MemberTable {
  /// The table of the members of an existing cluster.
  package init(of members: [Member]) throws(MembershipError) {
    self.init(clusterID: .founded(by: members.map(\.id)))
    for member in members { try add(member) }
  }

  /// The Raft configuration with these voters and learners.
  package var confState: ConfState {
    ConfState(voters: voters.map(\.id), learners: learners.map(\.id))
  }
}
