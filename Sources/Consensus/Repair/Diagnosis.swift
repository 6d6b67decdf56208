package import MartletRaft
package import MartletReplica

/// Why a member must open its files again, with what it knew in memory if it was running.
package struct Diagnosis: Sendable {
  package enum Finding: Sendable {
    case damage(Damage)
    case divergence(Divergence)
    /// A leader has offered a replacement for the files that wait in place.
    case offer
  }

  package var finding: Finding
  package var members: KnownMembers?
  package var state: RepairState?
  package var history: RepairHistory?

  package init(_ finding: Finding, members: KnownMembers? = nil, state: RepairState? = nil) {
    self.finding = finding
    self.members = members
    self.state = state
  }
}

extension Damage {
  package init(_ cause: RepairCause) {
    switch cause {
    case .store: self.init(.store, "\(cause)")
    case .lostEntries: self.init(.lostEntries, "\(cause)")
    case .minority: self.init(.hash, "\(cause)")
    case .reported: self.init(.log, "\(cause)")
    }
  }

  package var setAsideReason: SetAsideReason { cause == .hash ? .outvoted : .damaged }
}
