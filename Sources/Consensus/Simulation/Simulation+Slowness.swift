import MartletBase
import MartletReplica

// Faults that delay several members at once, and lose nothing.
extension Simulation {
  func scheduleSlowness() {
    later(milliseconds(1000, 30_000)) { [unowned self] in
      guard isFaulty else { return }
      count(.faults)
      if random.oneIn(2) { slowAllDisks() } else { applyLongEntry() }
      scheduleSlowness()
    }
  }

  private func slowAllDisks() {
    note("all disks are slow", nil)
    count(.slowClusters)
    for node in nodes { node.syncMicrosecondsMax = 1_400_000 }
    later(milliseconds(1000, 8000)) { [unowned self] in
      for node in nodes { node.syncMicrosecondsMax = SimulatedNode.syncMicrosecondsUsual }
    }
  }

  /// Lets the leader, its followers or all members take no input, as in an entry that takes seconds to apply.
  private func applyLongEntry() {
    let (leader, choice) = (leader, random.below(3))
    for node in nodes where choice == 0 || (node === leader) == (choice == 1) {
      guard let member = node.member, !node.isPaused, !member.machine.isBroken else { continue }
      count(.longEntries)
      pause(node, milliseconds(500, 5000))
      keepAlive(member)
    }
  }

  private func keepAlive(_ member: SimulatedMember) {
    guard member.isAlive, member.node.isPaused else { return }
    member.sendDuringApply()
    later(Self.tickNanoseconds) { [unowned self] in keepAlive(member) }
  }
}
