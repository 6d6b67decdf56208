package import MartletBase

/// Decides whether to believe a peer that says that this member was removed.
///
/// A member that was recovered alone says so to all others, although they may still have a quorum. A member that was really removed
/// hears it from its leader, or soon has none.
package struct RemovalNotices: Sendable {
  private let patience: Duration
  /// For each peer, the times of the first and the latest notice that came while another member led.
  private var doubted: [MemberID: (first: Duration, latest: Duration)] = [:]

  package init(electionTimeout: Duration) {
    patience = electionTimeout * 4
  }

  /// `leader` is `.none` if there is none. `now` is the time since any fixed moment.
  package mutating func believes(_ peer: MemberID, leader: MemberID, now: Duration) -> Bool {
    if leader == peer { return true }
    guard leader == .none else {
      doubted[peer] = (doubted[peer]?.first ?? now, now)
      return false
    }
    // A quorum has outlasted this peer's notices, so they do not count during a later election either.
    return doubted[peer].map { $0.latest - $0.first < patience } ?? true
  }
}
