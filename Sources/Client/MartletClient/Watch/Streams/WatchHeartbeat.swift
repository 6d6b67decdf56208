/// Decides when a quiet stream of watches requests progress, and when it counts as dead. A value without I/O.
///
/// A proxy that speaks HTTP/2 responds to pings itself, and may send health checks to other members. Only messages on the
/// stream keep it from closing the stream as idle, and show that the stream's own member serves.
package struct WatchHeartbeat {
  package enum Step {
    case wait
    case request
    case giveUp
  }

  static let interval: Duration = .seconds(1)
  /// The one limit for a silent watch: after it a stream is given up, a cache that lacks changes reads its range again, and
  /// a lock reads its key again.
  static let silenceMax: Duration = .seconds(5)
  /// A busy stream may have quiet watches, which must stay ahead of compactions too.
  private static let busyTicksPerRequest: Int = 30

  private var receivedBytes = 0
  /// Counted in intervals, so that a pause of this process does not count.
  private var silence: Duration = .zero
  private var tickCount = 0
  private var beatCount = 0

  package init() {}

  /// Call it once per interval. `isPaused` says that flow control may hold the member back.
  package mutating func tick(
    receivedBytes: Int,
    isPaused: Bool,
    _ proxy: inout EtcdProxyRules
  ) -> Step {
    let isSilent: Bool = receivedBytes == self.receivedBytes && !isPaused
    self.receivedBytes = receivedBytes
    silence = isSilent ? silence + Self.interval : .zero
    tickCount += 1
    if silence > Self.silenceMax, proxy.noteSilence() { return .giveUp }
    guard isSilent || isPaused || tickCount.isMultiple(of: Self.busyTicksPerRequest) else {
      return .wait
    }
    beatCount += 1
    return proxy.allowsHeartbeat(number: beatCount) ? .request : .wait
  }
}
