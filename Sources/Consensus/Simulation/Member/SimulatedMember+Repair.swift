import MartletBase
import MartletMVCC
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// How a running member handles damage.
extension SimulatedMember {
  /// Stops after a moment, in which the member must give out nothing wrong. A crash in between loses the state, and the
  /// damage has to be found again.
  func stopForRepair(_ cause: RepairCause, _ state: RepairState) throws {
    // A snapshot may have replaced a damaged store after the damage was found.
    let isReal =
      switch cause {
      case .store: store.damage.error != nil
      case .lostEntries: node.damage.contains(.olderCopy)
      case .reported: true
      case .minority: simulation.mismatches.suspects.contains(node.id)
      }
    guard isReal else { throw Violation(.damage, "m\(node.number) is intact, but stops: \(cause)") }
    simulation.note("finds damage", node, machine.status.applied.rawValue)
    later(simulation.milliseconds(0, 30)) { member in
      member.simulation.end(member.node, isPowerLost: false)
      member.simulation.beginRepair(of: member.node, state)
    }
  }

  /// Removes the repair state after a moment, so that it survives some crashes.
  func finishRepair() {
    later(simulation.milliseconds(0, 30)) { member in
      // A member that has found new damage keeps the file, which the next repair replaces.
      guard !member.machine.isBroken else { return }
      member.simulation.note("is repaired", member.node, member.machine.status.applied.rawValue)
      member.simulation.count(.repairsFinished)
      member.node.repairFile = nil
    }
  }

  /// Finds the damage in the store, unless a read has found it or a compaction has removed it.
  func scrub() {
    if (try? storage.scrub()) != nil { node.damage.remove(.store) }
  }

  /// Lets a member with an older copy of its directory receive only the heartbeats that it can check. It cannot know of the
  /// loss before, and what it would do until then is outside the rules.
  func receiveWithOlderCopy(_ message: RaftMessage) {
    guard message.kind == .heartbeat,
      message.logTerm > .zero || message.commit > machine.lastPosition.index
    else { return }
    // The next turn reports the error.
    try? machine.receive(message)
  }
}

extension RaftMessage {
  /// The message as a leader of 0.2.0 sends or understands it.
  var withoutRepairFields: RaftMessage {
    var message = self
    if kind == .appResp { message.context = 0 }
    if kind == .heartbeat { message.logTerm = .zero }
    return message
  }
}
