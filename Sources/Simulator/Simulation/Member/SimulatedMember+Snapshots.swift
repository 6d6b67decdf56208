import DequeModule
import MartletBase
import MartletInjection
import MartletLog
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// A copy of a store that is being sent from one life of a member to one of another.
final class SnapshotInTransit {
  let content: MemoryDisk.Content
  /// The content that arrives, from which records may be lost on the way.
  var received: MemoryDisk.Content
  /// The leader's message with the mark of the copy.
  let message: RaftMessage
  let sender: SimulatedMember
  let receiver: SimulatedMember
  /// Whether the sender still waits for the result.
  var isAwaited: Bool
  var partsLeft: Int
  let partMicrosecondsMax: Int

  init(
    _ content: MemoryDisk.Content,
    _ message: RaftMessage,
    from sender: SimulatedMember,
    to receiver: SimulatedMember,
    isAwaited: Bool
  ) {
    self.content = content
    received = content
    self.message = message
    self.sender = sender
    self.receiver = receiver
    self.isAwaited = isAwaited
    let random = sender.simulation.random.below(8)
    partsLeft = 1 + min(content.recordCount / 16, SimulatedMember.partCountMax)
    partMicrosecondsMax = random == 0 ? 600_000 : random < 3 ? 60_000 : 3000
  }
}

// Simulates the threads with which a real member sends and receives snapshots.
extension SimulatedMember {
  static let partCountMax = 12
  private static let incomingPath = "incoming"
  /// How long after a failure it is reported to Raft.
  private static let retryNanoseconds: UInt64 = 1_000_000_000

  // MARK: The sender

  /// Handles Raft's request to send a member a snapshot. Snapshots are sent one at a time.
  func wantSnapshot(_ message: RaftMessage) {
    wantedSnapshots.append(message)
    sendNextSnapshot()
  }

  private func sendNextSnapshot() {
    guard !isSendingSnapshot, let message = wantedSnapshots.popFirst() else { return }
    isSendingSnapshot = true
    later(UInt64(100 + simulation.random.below(20_000)) * 1000) { member in
      // A failed flush does not matter, because what was flushed before is a valid snapshot as well.
      member.driver.whenFlushed { [unowned member] _ in
        member.attempt { try member.copy(for: message) }
      }
    }
  }

  /// Copies the store for a snapshot.
  private func copy(for message: RaftMessage) throws {
    guard (try? storage.scrub()) != nil, var content = node.storeContent,
      let bytes = content.metadata(StoredMetadata.appliedKey),
      let mark = try? LogMark(decoding: bytes)
    else { return failSending(to: message.to) }
    if simulation.scenario == .snapshotStale, simulation.isFaulty {
      // The content is that of an earlier copy, but the current mark is announced.
      content = earlierCopy ?? content
      earlierCopy = content
    }
    guard let announced = message.announcing(mark),
      let target = dial(message.to)?.member,
      !target.isReceivingSnapshot
    else { return failSending(to: message.to) }
    guard target.node.repair?.step != .wait else {
      // The leader sends it again when the member's files have been moved.
      if !simulation.network.isCut(from: node, to: target.node) {
        target.later(simulation.linkDelay) { try $0.simulation.announce(announced, to: $0) }
      }
      return failSending(to: message.to)
    }
    target.isReceivingSnapshot = true
    simulation.count(.snapshots)
    simulation.note("sends snapshot", node, UInt64(target.node.number), mark.index.rawValue)
    let snapshot = SnapshotInTransit(content, announced, from: self, to: target, isAwaited: true)
    sendPart(snapshot)
    watch(snapshot)
  }

  /// Ends the sending when the receiver's life has ended, because its connection ends too.
  private func watch(_ snapshot: SnapshotInTransit) {
    later(500_000_000) { member in
      guard snapshot.isAwaited else { return }
      if snapshot.receiver.isAlive { return member.watch(snapshot) }
      member.finishSending(snapshot, success: false)
    }
  }

  private func failSending(to peer: MemberID) {
    simulation.note("snapshot fails", node, peer.rawValue)
    later(Self.retryNanoseconds) { $0.machine.reportSnapshot(peer, success: false) }
    isSendingSnapshot = false
    sendNextSnapshot()
  }

  private func finishSending(_ snapshot: SnapshotInTransit, success: Bool) {
    guard snapshot.isAwaited else { return }
    snapshot.isAwaited = false
    guard success else { return failSending(to: snapshot.message.to) }
    machine.reportSnapshot(snapshot.message.to, success: true)
    isSendingSnapshot = false
    sendNextSnapshot()
  }

  /// Sends a part over the network. This fails if the link is cut or one of the two lives has ended.
  private func sendPart(_ snapshot: SnapshotInTransit) {
    let delay = UInt64(100 + simulation.random.below(snapshot.partMicrosecondsMax)) * 1000
    simulation.queue.add(at: simulation.now + delay) { [simulation] in
      let from = snapshot.sender
      let to = snapshot.receiver
      guard to.isAlive, from.isAlive || !snapshot.isAwaited,
        !simulation.network.isCut(from: from.node, to: to.node)
      else {
        to.isReceivingSnapshot = false
        simulation.note("snapshot breaks off", to.node, UInt64(snapshot.partsLeft))
        return try from.input { $0.finishSending(snapshot, success: false) }
      }
      if simulation.isFaulty, simulation.random.oneIn(60), snapshot.received.recordCount > 0 {
        let place = simulation.random.below(snapshot.received.recordCount)
        snapshot.received.loseRecord(at: place)
      }
      snapshot.partsLeft -= 1
      guard snapshot.partsLeft == 0 else { return from.sendPart(snapshot) }
      try to.input { try $0.verify(snapshot) }
    }
  }

  // MARK: The receiver

  func createIncomingStore() -> String {
    node.receivedCount += 1
    let path: String = "\(Self.incomingPath)-\(node.receivedCount)"
    node.disk.setContent(simulation.thresholds.nextStore(), at: path)
    return path
  }

  private func verify(_ snapshot: SnapshotInTransit) throws {
    var part: [UInt8] =
      Array(repeating: 0, count: SnapshotPart.headBytes) + snapshot.content.recordBytes
    part.withUnsafeMutableBytes { SnapshotPart.seal($0) }
    part.replaceSubrange(SnapshotPart.headBytes..., with: snapshot.received.recordBytes)
    guard part.withUnsafeBytes({ SnapshotPart.records(of: $0) != nil }) else {
      return refuse(snapshot, "snapshot is damaged")
    }
    guard let metadata = snapshot.message.snapshot else { return }
    let path: String = createIncomingStore()
    let wire = MemoryDisk()
    wire.setContent(snapshot.received, at: path)
    let copy: ReceivedSnapshot
    do {
      let builder = SnapshotBuilder(
        into: MemoryStorage(disk: node.disk, path: path),
        at: path,
        announced: metadata,
        clusterID: simulation.founding.clusterID,
        hasMemory: { false }
      )
      builder.uncheckedBytesMax = thresholds.secondIndexBytesMax
      copy = try builder.copy(of: MemoryStorage(disk: wire, path: path))
    } catch {
      guard simulation.hasBug || simulation.scenario == .snapshotStale else {
        throw Violation(.unexpected, "m\(node.number) finds an invalid snapshot: \(error)")
      }
      node.disk.setContent(nil, at: path)
      return refuse(snapshot, "snapshot is invalid")
    }
    // Reading a large snapshot takes time, in which the term may change.
    let microseconds = simulation.random.oneIn(6) ? 4_000_000 : 20_000
    later(UInt64(100 + simulation.random.below(microseconds)) * 1000) { member in
      try member.offer(copy, snapshot, path)
    }
  }

  private func offer(
    _ copy: ReceivedSnapshot,
    _ snapshot: SnapshotInTransit,
    _ path: String
  ) throws {
    isReceivingSnapshot = false
    var isTaken = false
    do {
      isTaken = try machine.receive(copy, by: snapshot.message)
    } catch {
      guard simulation.hasBug || node.hasSecondHistory else {
        throw Violation(.unexpected, "m\(node.number) refuses a snapshot: \(error)")
      }
    }
    simulation.note(
      isTaken ? "takes snapshot" : "needs no snapshot",
      node,
      copy.mark.index.rawValue
    )
    if !isTaken { node.disk.setContent(nil, at: path) }
    answer(snapshot, success: true)
    if simulation.random.oneIn(6) { repeatLater(snapshot) }
  }

  private func refuse(_ snapshot: SnapshotInTransit, _ reason: StaticString) {
    simulation.note(reason, node)
    simulation.count(.refusedSnapshots)
    isReceivingSnapshot = false
    answer(snapshot, success: false)
  }

  private func answer(_ snapshot: SnapshotInTransit, success: Bool) {
    let sender = snapshot.sender
    let isHeard = !simulation.network.isCut(from: node, to: sender.node)
    simulation.later(UInt64(100 + simulation.random.below(3000)) * 1000) {
      try sender.input { $0.finishSending(snapshot, success: success && isHeard) }
    }
  }

  /// Delivers the same snapshot again later, when its sender may no longer be the leader.
  private func repeatLater(_ snapshot: SnapshotInTransit) {
    let wait = UInt64(1 + simulation.random.below(8000)) * 1_000_000
    later(wait) { member in
      guard !member.isReceivingSnapshot else { return }
      member.isReceivingSnapshot = true
      member.simulation.note("snapshot comes again", member.node)
      let again = SnapshotInTransit(
        snapshot.content,
        snapshot.message,
        from: snapshot.sender,
        to: member,
        isAwaited: false
      )
      snapshot.sender.sendPart(again)
    }
  }

  // MARK: Installed

  /// Handles the installation of a snapshot, which has replaced the member's whole state.
  func noteInstalled(_ mark: LogMark) {
    simulation.count(.installs)
    simulation.note("installed", node, mark.index.rawValue, mark.term.rawValue)
    simulation.mismatches.installed[node.id] = node.variant
    if node.variant != .right { simulation.count(.wrongCopies) }
    node.damage.remove(.store)
    guard simulation.isFaulty, simulation.random.oneIn(3) else { return }
    // The crash comes most likely before the log knows of the snapshot.
    later(UInt64(10 + simulation.random.below(2000)) * 1000) { member in
      member.simulation.stop(member.node, isPowerLost: true, restartAfter: 50_000_000)
    }
  }

  /// Removes the snapshots that an earlier life received but did not install.
  func removeLeftovers() {
    for number in 1...max(1, node.receivedCount) {
      node.disk.setContent(nil, at: "\(Self.incomingPath)-\(number)")
    }
    node.receivedCount = 0
  }
}
