/// Decides when a quiet stream of watches requests progress, and when it counts as dead. A value without I/O.
///
/// A proxy that speaks HTTP/2 responds to pings itself, and may send health checks to other members. Only messages on the
/// stream keep it from closing the stream as idle, and show that the stream's own member serves.
struct WatchHeartbeat: Equatable {
  enum Step {
    case wait
    case request
    case giveUp
  }

  static let interval: Duration = .seconds(1)

  private let timeout: Duration
  private var receivedBytes = 0
  /// Counted in intervals, so that a pause of this process does not count.
  private var silence: Duration = .zero

  init(_ configuration: ClientConfiguration) {
    timeout = max(configuration.keepaliveTimeout, Self.interval * 3)
  }

  /// Call it once per interval.
  mutating func tick(receivedBytes: Int, expectsResponse: Bool) -> Step {
    defer { self.receivedBytes = receivedBytes }
    silence = receivedBytes == self.receivedBytes ? silence + Self.interval : .zero
    return silence == .zero ? .wait : expectsResponse && silence > timeout ? .giveUp : .request
  }
}
