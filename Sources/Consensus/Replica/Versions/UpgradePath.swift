import MartletBase

/// Decides which members this release shares a cluster with.
package enum UpgradePath {
  /// The previous release.
  private static let oldestPeer: String = "0.7.0"

  private static let advice: String =
    "Complete the upgrade to \(oldestPeer) first, or stop all members and upgrade them together"

  /// Why this member does not serve under a leader that leaves the cluster below the minimum.
  package static let lowLevel: String =
    "the cluster is held below feature level \(FeatureLevel.minimum), which Martlet \(Release.martlet) "
    + "needs: a member is absent, or has --max-feature-level. \(advice)"

  /// The objection to a peer that is known to be too old. Both members log it.
  package static let oldPeer: String =
    "Martlet \(Release.martlet) does not share a cluster with releases before \(oldestPeer). \(advice)"

  /// Why a member whose cluster is at `level` refuses a peer; nil if it does not. `release` is nil if the peer names none.
  ///
  /// A peer that holds the level back may lead without ever raising it. Once the level is reached, its offer has no effect.
  package static func objection(
    toRelease release: String?,
    offering offer: FeatureLevel,
    at level: FeatureLevel
  ) -> String? {
    guard let release, !numbers(of: release).lexicographicallyPrecedes(numbers(of: oldestPeer))
    else { return oldPeer }
    return max(offer, level) < .minimum ? lowLevel : nil
  }

  private static func numbers(of release: String) -> [Int] {
    release.split(separator: ".").map { Int($0.prefix(while: \.isNumber)) ?? 0 }
  }
}
