/// Whether a cache has the cluster's latest changes.
public enum CacheStatus: Sendable {
  /// The cache has every change that was committed more than ``lagMax`` ago. Changes usually arrive within milliseconds.
  case current
  /// The cache may lack the changes after `since`. `reason` is the latest error, if there was one. A cache at a standby
  /// is always stale, and may also lack the earlier changes that have not reached the standby.
  case stale(since: ContinuousClock.Instant, reason: ClientError?)

  /// The time for which a cache stays current after a quorum has confirmed its content.
  public static let lagMax: Duration = .seconds(3)

  public var isCurrent: Bool {
    if case .current = self { true } else { false }
  }
}
