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
  private var tickCount = 0
  private var unansweredTicks = 0

  init(_ configuration: ClientConfiguration) {
    timeout = max(configuration.keepaliveTimeout, Self.interval * 3)
  }

  /// Call it once per interval.
  mutating func tick(receivedBytes: Int, expectsResponse: Bool) -> Step {
    defer { self.receivedBytes = receivedBytes }
    silence = receivedBytes == self.receivedBytes ? silence + Self.interval : .zero
    tickCount += 1
    // A busy stream may have quiet watches, which must stay ahead of compactions too.
    if silence == .zero {
      return expectsResponse && tickCount.isMultiple(of: 30) ? .request : .wait
    }
    unansweredTicks = expectsResponse ? 0 : unansweredTicks + 1
    if expectsResponse { return silence > timeout ? .giveUp : .request }
    // At doubling intervals, because etcd's gRPC proxy never responds, and logs an error each time.
    return unansweredTicks.nonzeroBitCount == 1 ? .request : .wait
  }
}
