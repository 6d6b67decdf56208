import MartletBase
import MartletMVCC
import MartletRaft
import MartletReplica

/// Simulates the threads that serve a real member's driver. It does nothing after the member's life
/// has ended. Only the thread of the simulation uses it.
struct SimulatedEffects: ReplicaEffects, ReplicaResults, @unchecked Sendable {
  let member: SimulatedMember

  func send(_ messages: [RaftMessage]) {
    member.attempt {
      if let failure = member.simulation.oracle.failure { throw failure }
      for message in messages {
        if message.kind == .snapshot {
          member.wantSnapshot(message)
        } else {
          try member.simulation.send(message, from: member)
        }
      }
    }
  }

  func deliver(_ events: EventBlock) {
    member.attempt { try member.watches.deliver(events) }
  }

  func log(_ work: LogWork) {
    member.attempt {
      member.queue.add(work)
      member.write()
    }
  }

  func flush(_ flush: ReplicaOutput.Flush) {
    member.attempt { member.workOnStore { $0.add(flush) } }
  }

  func compact() { member.attempt { member.workOnStore { $0.compact() } } }
  func noteInstalled(_ mark: LogMark) { member.attempt { member.noteInstalled(mark) } }

  func noteAutoCompaction(_ completion: CompactionPolicy.Completion) {
    member.simulation.count(.autoCompactions)
  }

  func noteFailure(_ failure: ReplicaFailure) {
    member.attempt {
      if case .needsRepair(let cause, let state) = failure {
        return try member.simulation.stopForRepair(member, cause, state)
      }
      if case .diverged(let divergence) = failure {
        return try member.simulation.stop(member, for: divergence)
      }
      guard case .install = failure else {
        throw Violation(.unexpected, "m\(member.node.number) stops: \(failure)")
      }
      // The state in memory is neither the old nor the new one. Only the state on disk is consistent.
      member.simulation.stop(member.node, isPowerLost: false, restartAfter: 500_000_000)
    }
  }

  func noteRepairFinished() { member.attempt { member.simulation.finishRepair(of: member) } }
  func noteCorruption(_ corruption: ReplicaOutput.Corruption) {}

  func markGap() { member.attempt { member.watches.markGap() } }

  func deliver(ready: [UInt64], lost: [UInt64]) {
    member.attempt { try member.checkState() }
  }

  func publish(_ machine: ReplicaMachine) {
    member.attempt {
      if let failure = member.simulation.oracle.failure { throw failure }
      let hasNewTables: Bool = member.updateDirectory()
      try member.checkState()
      guard hasNewTables || member.isNew else { return }
      member.isNew = false
      member.simulation.check(machine.tables.findFault(), at: member.node)
      try member.simulation.backup?.checkRecord(of: member)
      member.simulation.backup?.followSettings(at: member)
    }
  }

  func deliver(_ answers: ByteBlock, to loop: Int) {
    member.take(answers)
  }

  func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {
    member.attempt {
      for name in unknown { member.pending.markOutcomeUnknown(through: name.sequence) }
      for name in notDone { try member.retry(through: name.sequence) }
    }
  }
}
