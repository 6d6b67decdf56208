import Glibc
import MartletBase
import MartletFiles
import MartletLog
import MartletProto
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// The faults that are injected.
extension Simulation {
  func scheduleFault() {
    later(UInt64(50 + random.below(2500)) * 1_000_000) { [unowned self] in
      guard isFaulty else { return }
      try injectFault()
      scheduleFault()
    }
  }

  /// A random running machine, if there is one, because a fault would be wasted on a stopped machine.
  var randomNode: SimulatedNode {
    let up = nodes.filter(\.isUp)
    return up.randomElement(using: &random) ?? nodes[0]
  }

  func milliseconds(_ least: Int, _ most: Int) -> UInt64 {
    UInt64(least + random.below(most - least)) * 1_000_000
  }

  private func injectFault() throws {
    count(.faults)
    switch random.below(23) {
    case 0, 1: crash(randomNode)
    case 2: if let leader { crash(leader) }
    case 3: for node in nodes where random.oneIn(2) { crash(node) }
    case 4: breakLinks()
    case 5: partitionNetwork()
    case 6: isolateLeader()
    case 7: pause(randomNode, milliseconds(50, 8000))
    case 8: if let leader { pause(leader, milliseconds(500, 6000)) }
    case 9: slowDisk(randomNode)
    case 10, 11: failDisk(randomNode)
    case 12: failStorage(randomNode)
    case 13: disturbElection()
    case 14: flipBit(randomNode)
    case 15: try transferLeadership()
    case 16: disturbElection()
    case 17: loseDisks(of: randomNode)
    case 18, 19: breakStreams()
    case 20: switchOff(randomNode)
    case 21: stopGracefully(randomNode)
    default: network.heal()
    }
  }

  func crash(_ node: SimulatedNode) {
    stop(
      node,
      isPowerLost: !random.oneIn(4),
      restartAfter: random.oneIn(2) ? milliseconds(1, 50) : milliseconds(50, 5000)
    )
  }

  /// Keeps a machine off until the faults end, so that it can miss several membership changes.
  private func switchOff(_ node: SimulatedNode) {
    guard nodes.count(where: \.isUp) >= 3, now < healTime else { return }
    stop(node, isPowerLost: false, restartAfter: healTime - now)
  }

  private func stopGracefully(_ node: SimulatedNode) {
    node.member?.later(0) { $0.stopGracefully(restartAfter: $0.simulation.milliseconds(10, 1500)) }
  }

  /// Stops the leader gracefully every few seconds, which puts checkpoints of all leases into the log.
  func scheduleRestart() {
    later(milliseconds(3000, 5000)) { [unowned self] in
      guard isFaulty else { return }
      if lastRestart == 0 || now > lastRestart + 2 * Self.restartPauseNanoseconds {
        restartLeader()
      }
      scheduleRestart()
    }
  }

  /// A leader has to lead for about this long before it has checkpoints of its own to make.
  private static let restartPauseNanoseconds: UInt64 = 2_200_000_000

  private func restartLeader() {
    guard let leader else { return }
    lastRestart = now
    stopGracefully(leader)
  }

  /// Called when a member proposes the checkpoint that a renewal needs. During a rolling restart, the leader
  /// may be told to stop while that entry is being synced.
  func noteRenewalCheckpoint() {
    count(.renewalCheckpoints)
    guard isFaulty, hasRollingRestarts, now > lastRestart + Self.restartPauseNanoseconds else {
      return
    }
    for node in nodes where node.syncMicrosecondsMax == SimulatedNode.syncMicrosecondsUsual {
      node.syncMicrosecondsMax = 60_000
      later(200_000_000) { node.syncMicrosecondsMax = SimulatedNode.syncMicrosecondsUsual }
    }
    later(milliseconds(2, 12)) { [unowned self] in restartLeader() }
  }

  /// Stops the leader, delays messages by about the time of an election, and makes members that give a vote
  /// crash.
  private func disturbElection() {
    note("disturbed election", nil)
    for node in nodes { node.crashesAfterVote = random.oneIn(2) }
    let delay = [100_000, 400_000, 1_000_000][random.below(3)]
    network.setAll { $0.delayMaxMicroseconds = delay }
    if let leader {
      stop(leader, isPowerLost: true, restartAfter: milliseconds(1, random.oneIn(2) ? 50 : 5000))
    }
    later(milliseconds(2000, 6000)) { [unowned self] in
      network.heal()
      for node in nodes { node.crashesAfterVote = false }
    }
  }

  private func breakLinks() {
    note("loss", nil)
    let loss = 2 + random.below(20)
    let duplicates = random.below(20)
    let delay = [2000, 20_000, 200_000, 1_500_000][random.below(4)]
    network.setAll {
      $0.lossOneIn = loss
      $0.duplicateOneIn = duplicates
      $0.delayMaxMicroseconds = delay
    }
    healNetworkLater()
  }

  func healNetworkLater() {
    later(milliseconds(300, 6000)) { [unowned self] in
      note("network heals", nil)
      network.heal()
    }
  }

  /// Loses all messages that are on their way between two members, one of which is usually the leader. A
  /// moment later they have new streams, and both are told.
  private func breakStreams() {
    let one = (random.oneIn(3) ? nil : leader) ?? randomNode
    let other = randomNode
    guard one !== other else { return }
    note("streams break", one, to: other)
    network.breakStreams(one.number, other.number)
    later(milliseconds(5, 1500)) { [unowned self] in
      note("streams stand", one, to: other)
      network.join(one.number, other.number)
      try one.member?.input { $0.machine.peerConnected(other.id) }
      try other.member?.input { $0.machine.peerConnected(one.id) }
    }
  }

  private func partitionNetwork() {
    let sides = nodes.map { _ in random.oneIn(2) }
    note("partition", nil, sides.reduce(0) { $0 << 1 | ($1 ? 1 : 0) })
    if random.oneIn(3) {
      // Cut the links in one direction only.
      network.cut { sides[$0] && !sides[$1] }
    } else {
      network.cut { sides[$0] != sides[$1] }
    }
    healNetworkLater()
  }

  func isolateLeader() {
    guard let leader else { return }
    note("leader is cut off", leader)
    network.cut { ($0 == leader.number) != ($1 == leader.number) }
    healNetworkLater()
  }

  private func transferLeadership() throws {
    guard let leader, let target = nodes.randomElement(using: &random) else { return }
    note("leadership is handed over", leader, UInt64(target.number))
    try leader.member?.input { $0.review(.requested(target.id)) }
  }

  func slowDisk(_ node: SimulatedNode) {
    note("slow disk", node)
    node.syncMicrosecondsMax = [30_000, 300_000, 3_000_000][random.below(3)]
    later(milliseconds(200, 5000)) {
      node.syncMicrosecondsMax = SimulatedNode.syncMicrosecondsUsual
    }
  }

  func failDisk(_ node: SimulatedNode) {
    guard node.member != nil else { return }
    note("disk fails", node)
    node.hasDiskFault = true
    switch random.below(4) {
    case 0: node.files.fail(.syncData)
    case 1: node.files.fail(.write, skip: random.below(3))
    case 2: node.files.fail([.preallocate, .rename, .syncDirectory][random.below(3)])
    default:
      node.files.limit(bytes: node.files.usedBytes)
      // A single member then rejects requests, which is rare unless allocated space fails too, as with copy-on-write.
      if node.member?.machine.isAlone == true { node.files.fail(.write, code: ENOSPC) }
      later(milliseconds(100, 4000)) { node.files.limit(bytes: nil) }
    }
  }

  private func failStorage(_ node: SimulatedNode) {
    guard let member = node.member else { return }
    note("store cannot commit", node)
    member.storage.setCommitFault(.diskFull(during: "commit"))
    later(milliseconds(100, 4000)) { member.storage.setCommitFault(nil) }
  }

  /// Stops a member and flips a bit in a full segment of its log, whose content is certain to be durable. For runs
  /// without repairs, in which the member must refuse to start.
  private func flipBit(_ node: SimulatedNode) {
    guard damagePlan == nil, let member = node.member, node.flipped == nil, !member.isWriting,
      !member.isStalled
    else { return }
    let last = member.queue.log.lastIndex
    stop(node, isPowerLost: false, restartAfter: milliseconds(100, 2000))
    let prefix = node.logPath + "/"
    let segments: [String] = node.segments(in: node.logPath)
    // The last segment may still be empty, and in the one before, a flipped bit may look like a torn end.
    guard segments.count > 2, let content = node.files.content(prefix + segments[0]) else { return }
    let offset = random.below(content.count)
    let bit = random.below(8)
    note("bit flips", node, UInt64(offset))
    node.files.flip(bit: bit, of: prefix + segments[0], at: offset)
    node.flipped = (prefix + segments[0], offset, bit, last)
  }

  // MARK: The end of faults

  func heal() throws {
    note("all heals", nil)
    isFaulty = false
    network.heal()
    provenNodes.removeAll()
    for node in nodes + (backup?.standby.map { [$0] } ?? []) {
      node.files.limit(bytes: nil)
      node.isDiskHung = false
      node.crashesAfterVote = false
      node.syncMicrosecondsMax = SimulatedNode.syncMicrosecondsUsual
      node.member?.storage.setCommitFault(nil)
      if node.isPaused { try resume(node) }
    }
    backup?.heal()
    for node in nodes where node.awaitsAdmission { admit(node) }
    // Every member is sent requests, to find out whether it answers them.
    for node in nodes { probe(node) }
  }

  private func probe(_ node: SimulatedNode) {
    guard !provenNodes.contains(node.number), !node.isRetired,
      !oracle.membership.removed.contains(node.id),
      now < healTime + Self.progressNanosecondsMax
    else { return }
    later(milliseconds(100, 1500)) { [unowned self] in
      let request = ClientRequest.put(.init(key: Array("probe".utf8), value: [1]))
      try issue(request, SimulatedClient(number: 1000 + node.number), to: node)
      probe(node)
    }
  }
}
