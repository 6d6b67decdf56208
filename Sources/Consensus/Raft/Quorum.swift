package import MartletBase

/// The state of a vote.
package enum VoteResult: Sendable, Hashable {
  /// Undecided: answers are missing that can turn it either way.
  case pending
  case lost
  case won
}

/// A set of voters of whom more than half decide.
package struct MajorityQuorum: Sendable, Hashable {
  package let voters: [MemberID]

  package init(_ voters: [MemberID]) {
    self.voters = voters
  }

  /// The highest value that more than half of the voters have reached; 0 without voters.
  package func agreed(_ reached: (MemberID) -> UInt64) -> UInt64 {
    if voters.isEmpty { return 0 }
    if voters.count == 1 { return reached(voters[0]) }
    return withUnsafeTemporaryAllocation(of: UInt64.self, capacity: voters.count) { sorted in
      // An insertion sort, highest first; a cluster has few voters.
      for count in 0..<voters.count {
        let value = reached(voters[count])
        var hole = count
        while hole > 0, sorted[hole - 1] < value {
          sorted[hole] = sorted[hole - 1]
          hole -= 1
        }
        sorted[hole] = value
      }
      return sorted[voters.count / 2]
    }
  }

  /// The state of the vote when each voter has said yes (true), no (false) or nothing (nil).
  package func result(_ vote: (MemberID) -> Bool?) -> VoteResult {
    var yes = 0
    var missing = 0
    for voter in voters {
      switch vote(voter) {
      case true?: yes += 1
      case false?: break
      case nil: missing += 1
      }
    }
    let needed = voters.count / 2 + 1
    if yes >= needed { return .won }
    return yes + missing >= needed ? .pending : .lost
  }
}
