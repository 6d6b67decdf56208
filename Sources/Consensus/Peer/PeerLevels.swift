package import MartletReplica
import Synchronization

/// The feature level that this member offers to its peers, and the one that it requires of them. Thread-safe.
package final class PeerLevels: Sendable {
  package let offered: FeatureLevel
  private let required = Atomic(FeatureLevel.initial.number)

  package init(offered: FeatureLevel = .supported) {
    self.offered = offered
  }

  /// From now on, exchanges no messages with peers that do not support `level`.
  package func require(_ level: FeatureLevel) {
    required.max(level.number, ordering: .releasing)
  }

  /// Why a peer that supports levels up to `supported` is rejected; nil when it is not.
  func objection(to supported: FeatureLevel) -> String? {
    let required = FeatureLevel(required.load(ordering: .acquiring))
    guard supported < required else { return nil }
    return "the cluster is at \(required.requirement): upgrade the member that supports only level "
      + "\(supported)"
  }
}
