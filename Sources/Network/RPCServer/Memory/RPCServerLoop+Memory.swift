import MartletRPC
import MartletSockets
import NIOCore

// An event loop's part of the `MemoryGuard`.
extension RPCServerLoop {
  /// True from a measurement that has found memory short until the loop has acted on it, and Swift's threads have reached the
  /// tasks that were waiting with messages. A service that sends to many calls at once must pause meanwhile.
  package var isShortOfMemory: Bool { awaitsRelief || awaitsTasks }

  /// About how much memory the connections hold.
  package var connectionBytes: Int { meters.values.reduce(0) { $0 + $1.weight } }

  /// Counts bytes that may have been allocated for a client.
  @inline(__always)
  func noteTraffic(bytes: Int) {
    bytesUntilMeasurement &-= bytes
    if bytesUntilMeasurement < 0 { measureMemory() }
  }

  @inline(never)
  private func measureMemory() {
    bytesUntilMeasurement = configuration.memoryGuard?.policy.stepBytes ?? .max
    if !awaitsRelief { awaitsRelief = configuration.memoryGuard?.measure() ?? false }
  }

  /// Closes the heaviest connections of the heaviest sources if memory is short. No connection may be in the middle of reading or writing.
  func relieveMemory() {
    eventLoop.assertInEventLoop()
    awaitsRelief = false
    guard let memory = configuration.memoryGuard, memory.usedBytes() > memory.policy.markBytes
    else { return }
    if !exchange(&awaitsTasks, with: true) {
      Task { eventLoop.execute { self.awaitsTasks = false } }
    }
    for index in freeSlots { slots[Int(index)].reader = MessageReader() }
    // Of equal connections the newest go first, so that a flood spares the established clients.
    let byWeight = meters.values.map { (meter: $0, weight: $0.weight) }
      .sorted { ($0.weight, $0.meter.start) > ($1.weight, $1.meter.start) }
    let ranked = FairShare.rank(byWeight) { ($0.meter.connection?.use.source, $0.weight) }
      .map { $0.connection }
    let weights = ranked.map { $0.weight }
    func closedCount() -> Int {
      memory.policy.closedCount(weights: weights, usedBytes: memory.usedBytes())
    }
    guard closedCount() > 0 else { return }
    memory.releaseFreeMemory()
    for (meter, weight) in ranked.prefix(closedCount()) {
      cutOffs?.note(
        "\(meter.peer?.text ?? "a client") was disconnected: memory is short, and it held about "
          + "\(weight) bytes"
      )
      meter.close()
      closedForMemory += 1
    }
  }
}
