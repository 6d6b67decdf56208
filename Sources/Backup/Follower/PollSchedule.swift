/// When a standby lists its backup. Providers charge for each listing, so it lists an idle bucket less often.
package struct PollSchedule: Sendable {
  /// At Amazon's prices, a listing every four seconds costs $3.24 a month.
  private static let idleBucketInterval = Duration.seconds(4)
  private static let retryIntervalMin = Duration.seconds(2)

  /// The pause while the backup grows.
  let interval: Duration
  let isMetered: Bool

  package var pauseMax: Duration { isMetered ? max(interval, Self.idleBucketInterval) : interval }
  var retryPauseMax: Duration { max(pauseMax, Self.retryIntervalMin) }

  /// The pause after a round. `idleTime` has passed since the last new object.
  package func pause(idleTime: Duration) -> Duration { min(max(interval, idleTime / 2), pauseMax) }

  /// The time between two surveys of the base snapshots of this many histories, each of which takes a listing.
  func surveyInterval(historyCount: Int) -> Duration {
    isMetered ? .seconds(60 * max(historyCount, 1)) : .seconds(2)
  }
}
