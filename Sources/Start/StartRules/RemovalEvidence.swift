package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto

/// Decides whether a member's removal is so certain that it may erase its keys.
///
/// A notice that stops a member is not enough. It may come from a member that was recovered alone by mistake, and the others
/// then need their keys to continue without it.
package enum RemovalEvidence {
  /// `known` is the last member table of `member`, and `response` that of one of its peers.
  package static func isFirm(
    _ response: Martletpb.ClusterStateResponse,
    for member: MemberID,
    known: MemberTable
  ) -> Bool {
    let table = MemberTable(response)
    // A voter has the keys too, so these are not the last copy.
    guard table.clusterID == known.clusterID, table.isRemoved(member),
      table.voters.contains(where: { $0.id.rawValue == response.memberID })
    else { return false }
    // Unless the removed voters are a quorum, they have no cluster and no committed write of their own.
    return known.voters.count { table.isRemoved($0.id) } * 2 <= known.voters.count
  }
}
