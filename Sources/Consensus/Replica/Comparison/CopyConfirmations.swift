import MartletBase

/// Decides when a member whose data was copied from a snapshot gets its vote: when both its entries and its store have agreed
/// with a trusted hash.
///
/// Equal entries are not enough, not even for a vote on entries. A wrong value in the original's store is copied unnoticed, and
/// a later transaction that reads it then has the same wrong effect on both members.
struct CopyConfirmations: Sendable {
  private struct Copy {
    let sourceIndex: LogIndex
    let found: UInt64
    var agreed: Set<HashPoll.Subject> = []
    /// Whether its entries have agreed since the last poll of stores, so that the next one is likely to have a majority.
    var isReachable: Bool = false
    /// When a poll of stores has last failed to confirm it.
    var polled: UInt64?
  }

  /// The pause between two polls of stores grows with the time that a copy has waited, because each reads every store.
  private static let pauseNanosecondsMax: UInt64 = 3_600_000_000_000

  private var copies: [MemberID: Copy] = [:]

  /// The index of the confirmed source snapshot, which the member may not know yet.
  subscript(member: MemberID) -> LogIndex? {
    copies[member].flatMap {
      $0.agreed.count == HashPoll.Subject.allCases.count ? $0.sourceIndex : nil
    }
  }

  /// Records the copies that have the `trusted` hash.
  mutating func note(_ poll: HashPoll, trusted: UInt64, now: UInt64) {
    for ballot in poll.ballots where ballot.hash == trusted {
      guard let sourceIndex = ballot.sourceIndex else { continue }
      if copies[ballot.member]?.sourceIndex != sourceIndex {
        copies[ballot.member] = Copy(sourceIndex: sourceIndex, found: now)
      }
      copies[ballot.member]?.agreed.insert(poll.subject)
      copies[ballot.member]?.isReachable = true
    }
  }

  mutating func noteStorePoll(now: UInt64) {
    for member in copies.keys {
      copies[member]?.isReachable = false
      copies[member]?.polled = now
    }
  }

  func isStorePollDue(now: UInt64) -> Bool {
    copies.values.contains { copy in
      guard copy.isReachable, !copy.agreed.contains(.stores) else { return false }
      return copy.polled.map { now >= $0 + min($0 - copy.found, Self.pauseNanosecondsMax) } ?? true
    }
  }

  mutating func keep(only members: [MemberID]) {
    copies = copies.filter { members.contains($0.key) }
  }
}
