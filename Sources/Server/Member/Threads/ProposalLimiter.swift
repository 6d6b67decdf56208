import Synchronization

/// Bounds the bytes of proposals that wait for the replica. Beyond the bound requests are refused at
/// once, so that no long queue builds up. Thread-safe.
package final class ProposalLimiter: Sendable {
  private let bytesWaiting = Atomic<Int>(0)
  private let bytesMax: Int

  package init(bytesMax: Int) {
    self.bytesMax = bytesMax
  }

  /// Whether there is room for another request. One request always fits when none waits.
  package var isOpen: Bool { bytesWaiting.load(ordering: .relaxed) < bytesMax }

  /// Counts a batch that was posted to the replica.
  package func entered(_ bytes: Int) {
    bytesWaiting.wrappingAdd(bytes, ordering: .relaxed)
  }

  /// Stops counting a batch, because the replica has taken it.
  func left(_ bytes: Int) {
    bytesWaiting.wrappingSubtract(bytes, ordering: .relaxed)
  }
}
