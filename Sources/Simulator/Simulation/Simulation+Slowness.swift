import MartletBase
import MartletInjection
import MartletReplica

// Faults that delay several members at once, and lose nothing.
extension Simulation {
  func scheduleSlowness() {
    later(milliseconds(1000, 30_000)) { [unowned self] in
      guard isFaulty else { return }
      count(.faults)
      let leader = leader
      switch random.below(6) {
      case 0: applyLongEntry(at: nodes)
      case 1: applyLongEntry(at: nodes.filter { $0 === leader })
      case 2: applyLongEntry(at: nodes.filter { $0 !== leader })
      default: slowAllDisks()
      }
      scheduleSlowness()
    }
  }

  var hasLastingDiskFault: Bool { scenario.map { $0 == .lagUnnoticed } ?? (seed % 7 == 2) }

  /// The other faults of disks end before a member must have sent its watchers elsewhere.
  func scheduleLastingDiskFault() {
    let node: SimulatedNode = nodes[random.below(nodes.count)]
    later(milliseconds(1500, 3000)) { [unowned self] in
      note("disk hangs", node)
      node.isDiskHung = isFaulty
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

  /// Sometimes delays the leader, or all of its followers, just as a renewal is on its way to it.
  func disturbRenewal(at node: SimulatedNode) {
    guard isFaulty, scenario?.needsSlowRenewals != false, node === leader,
      random.oneIn(scenario == nil ? 8 : 2)
    else { return }
    count(.delayedRenewals)
    guard random.oneIn(2) else { return pause(node, milliseconds(1000, 8000)) }
    applyLongEntry(at: nodes.filter { $0 !== node })
  }

  /// Lets members take no input, as in an entry that takes seconds to apply.
  private func applyLongEntry(at nodes: [SimulatedNode]) {
    for node in nodes {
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
