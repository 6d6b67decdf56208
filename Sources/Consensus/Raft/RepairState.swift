package import MartletBase

/// The end of a log. Ordered as elections compare logs: by term, then by index.
package struct LogPosition: Sendable, Hashable, Comparable, CustomStringConvertible {
  package var term: Term
  package var index: LogIndex

  package init(term: Term, index: LogIndex) {
    self.term = term
    self.index = index
  }

  /// The position after every entry of a term.
  package init(endOf term: Term) {
    self.init(term: term, index: LogIndex(.max))
  }

  package static func < (left: LogPosition, right: LogPosition) -> Bool {
    (left.term, left.index) < (right.term, right.index)
  }

  package var description: String {
    index.rawValue == .max ? "the end of term \(term)" : "entry \(index) of term \(term)"
  }
}

/// What a member knows about the votes and acknowledgements that it lost with its files. See `REPAIR.md` in the replica.
package enum RepairState: Sendable, Hashable {
  case unknown
  /// The member has taken part in no term above `term`, and acknowledged no position above `floor`.
  case bounded(term: Term, floor: LogPosition)

  /// The state of a member whose term and last log position were at most these; nil where no bound is known.
  package init(term: Term?, last: LogPosition?) {
    guard let term else {
      self = .unknown
      return
    }
    let floor = last ?? LogPosition(endOf: term)
    self = .bounded(term: max(term, floor.term), floor: floor)
  }

  /// The state for a repair that interrupts an unfinished one, if there is one: the stricter of both in every respect.
  package func merged(with unfinished: RepairState?) -> RepairState {
    guard let unfinished else { return self }
    guard case .bounded(let term, let floor) = self,
      case .bounded(let earlierTerm, let earlierFloor) = unfinished
    else { return .unknown }
    return .bounded(term: max(term, earlierTerm), floor: max(floor, earlierFloor))
  }
}

/// What a member under repair is waiting for.
package enum RepairStatus: Sendable, Hashable, CustomStringConvertible {
  /// Nothing is known, and a quorum of other members has yet to confirm a leader.
  case awaitingConfirmation
  case awaitingLeader
  /// There is no leader, and this member has rejected a candidate that may lack acknowledged entries.
  case rejectingCandidate(MemberID, last: LogPosition, floor: LogPosition)
  case awaitingSnapshot(leader: MemberID)
  case catchingUp(leader: MemberID)

  package var description: String {
    switch self {
    case .awaitingConfirmation:
      "waiting for a quorum of other members to confirm a leader, because this member's votes and "
        + "acknowledgements are unknown"
    case .awaitingLeader: "waiting for a leader"
    case .rejectingCandidate(let candidate, let last, let floor):
      "rejecting candidate \(candidate), because its log ends at \(last) and this member may have "
        + "acknowledged writes up to \(floor)"
    case .awaitingSnapshot(let leader): "receiving a snapshot from leader \(leader)"
    case .catchingUp(let leader): "catching up with leader \(leader)"
    }
  }
}
