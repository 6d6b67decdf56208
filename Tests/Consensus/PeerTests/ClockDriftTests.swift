import MartletBase
import MartletInternalProto
import MartletPeer
import MartletProto
import MartletRPC
import MartletTestSupport
import Synchronization
import Testing

@Suite(.realTime, .tags(.timers))
struct ClockDriftTests {
  private static let second: Int64 = 1_000_000_000
  /// A difference that no slow call can hide.
  private static let hour = 3600 * second

  @Test(
    "the peer's clock is compared with the time half way through the call",
    arguments: [
      // Ahead by, round trip, is high.
      (0, 0, false), (second, 0, false), (second + 1, 0, true), (-second - 1, 0, true),
      // The answer may have come at any time of a long call.
      (2 * second, UInt64(second), true), (2 * second, UInt64(3 * second), false),
    ] as [(Int64, UInt64, Bool)]
  )
  func comparison(ahead: Int64, roundTrip: UInt64, isHigh: Bool) throws {
    let now: Int64 = 1_800_000_000 * Self.second
    let drift = try #require(
      ClockDrift(
        of: now + ahead,
        received: now + Int64(roundTrip / 2),
        roundTripNanoseconds: roundTrip
      )
    )
    #expect(drift.nanoseconds == ahead)
    #expect(drift.isHigh == isHigh)
  }

  @Test("a peer may tell no time, or any")
  func otherPeers() throws {
    #expect(ClockDrift(of: 0, received: 5, roundTripNanoseconds: 1) == nil)
    for clock in [Int64.min, .max] {
      let drift = try #require(ClockDrift(of: clock, received: 5, roundTripNanoseconds: 1))
      #expect(drift.isHigh)
    }
  }

  @Test("a peer whose clock is wrong is reported, and one that is right is not")
  func report() async throws {
    let folder = try SocketFolder()
    let reports = Mutex<[MemberID: ClockDrift]>([:])
    let a = try await TestPeer.start(1, in: folder) { _, handlers in
      handlers.clockDrifts = { peer, drift in reports.withLock { $0[peer] = drift } }
    }
    var others: [TestPeer] = []
    for (id, ahead) in [(2, 0), (3, -Self.hour), (4, Self.hour)] as [(UInt64, Int64)] {
      others.append(
        try await TestPeer.start(id, in: folder) { _, handlers in
          handlers.requests.clusterState = { _, _ throws(PeerRefusal) in
            Martletpb.ClusterStateResponse(clock: SystemTime.wallNanoseconds + ahead)
          }
        }
      )
    }
    a.transport.update(peers: others.map(\.address))
    try await eventually("two reports") { reports.withLock { $0.count } == 2 }
    let found = reports.withLock { $0 }
    for (id, ahead) in [(3, -Self.hour), (4, Self.hour)] as [(UInt64, Int64)] {
      let drift = try #require(found[MemberID(id)])
      #expect((drift.nanoseconds - ahead).magnitude < Self.hour / 10)
    }
    for peer in [a] + others { await peer.stop() }
  }
}
