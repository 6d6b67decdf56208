import MartletBase

/// How long each member waits after a setback before it should lead again, which bounds the number of elections. Times are in ticks.
///
/// A peer has a setback when it loses its leadership or a transfer to it fails, and its wait doubles with each one. This member has one
/// when it gives up its leadership, and its wait is constant.
struct LeadershipBackoff {
  /// Periods, in election timeouts.
  private enum Period {
    static let own: UInt64 = 60
    static let peer: UInt64 = 5
    static let peerMax: UInt64 = 320
    /// Setbacks are forgotten after this time without another. It exceeds every wait.
    static let memory: UInt64 = 600
  }

  private let ownID: MemberID
  private let timeoutTicks: UInt64
  /// The number of each member's setbacks, and the time of the last one.
  private var setbacks: [MemberID: (count: Int, tick: UInt64)] = [:]

  init(ownID: MemberID, timeoutTicks: UInt64) {
    self.ownID = ownID
    self.timeoutTicks = timeoutTicks
  }

  mutating func noteSetback(of id: MemberID, tick: UInt64) {
    setbacks = setbacks.filter { setbackCount(of: $0.key, tick: tick) > 0 }
    setbacks[id] = (setbackCount(of: id, tick: tick) + 1, tick)
  }

  func setbackCount(of id: MemberID, tick: UInt64) -> Int {
    guard let last = setbacks[id], tick < last.tick + Period.memory * timeoutTicks else { return 0 }
    return last.count
  }

  /// The first setback does not lengthen a peer's wait, since an ordinary restart causes one.
  func waitTicks(of id: MemberID, tick: UInt64) -> UInt64 {
    if id == ownID { return Period.own * timeoutTicks }
    let doublings: Int = min(max(0, setbackCount(of: id, tick: tick) - 1), 16)
    return min(Period.peer << doublings, Period.peerMax) * timeoutTicks
  }

  func isWaiting(_ id: MemberID, tick: UInt64) -> Bool {
    setbacks[id].map { tick < $0.tick + waitTicks(of: id, tick: tick) } ?? false
  }
}
