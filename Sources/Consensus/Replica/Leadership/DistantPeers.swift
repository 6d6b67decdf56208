import MartletBase

/// Finds the voters that would be better leaders, because the leader's links to every quorum are slow and theirs are not. Times are
/// in ticks.
///
/// A leader is the most advanced member, so it never lags behind a slow link, but every write waits for it. If all links are slow,
/// no voter is better.
struct DistantPeers {
  private let lifetime: UInt64
  /// The peers with slow round trips, and those to which their own are fast.
  private var reports: [MemberID: (near: [MemberID], tick: UInt64)] = [:]

  /// The reports of one round of probes arrive within an election timeout.
  init(electionTimeoutTicks: Int) {
    lifetime = 2 * UInt64(electionTimeoutTicks)
  }

  mutating func note(_ peer: MemberID, near: [MemberID], tick: UInt64) {
    reports = reports.filter { $0.value.tick + lifetime > tick }
    reports[peer] = (near, tick)
  }

  /// As of the last note.
  func betterLeaders(among voters: [MemberID]) -> [MemberID] {
    let quorum: Int = voters.count / 2 + 1
    guard voters.count(where: { reports[$0] == nil }) < quorum else { return [] }
    return voters.filter { candidate in
      guard let near = reports[candidate]?.near else { return false }
      return voters.count { $0 == candidate || near.contains($0) } >= quorum
    }
  }
}
