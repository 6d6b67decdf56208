/// The pauses between attempts. They double up to a maximum, and each is drawn at random from its upper half, so that
/// those who were refused together do not come back together.
package struct Backoff: Sendable {
  private let pauseMin: Duration
  private let pauseMax: Duration
  private var pause: Duration

  /// A maximum below the minimum counts as the minimum.
  package init(min: Duration, max: Duration) {
    pauseMin = min
    pauseMax = Swift.max(min, max)
    pause = min
  }

  /// The length of the next pause.
  package mutating func next() -> Duration {
    defer { pause = min(pause * 2, pauseMax) }
    var generator = CurrentGenerator()
    return pause * Double.random(in: 0.5...1, using: &generator)
  }

  /// Must be called after a success.
  package mutating func reset() {
    pause = pauseMin
  }
}
