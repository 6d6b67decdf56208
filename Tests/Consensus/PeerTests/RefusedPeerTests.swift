import MartletBase
import MartletPeer
import MartletReplica
import MartletTestSupport
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(10)), .realTime, .tags(.timers))
struct RefusedPeerTests {
  @Test func aPeerThatHoldsTheLevelBackIsRefusedUntilItIsReached() async throws {
    let folder = try SocketFolder()
    let level = Mutex(FeatureLevel.initial)
    let own = try await TestPeer.start(1, in: folder) { _, handlers in
      handlers.clusterLevel = { level.withLock { $0 } }
    }
    let held = try await TestPeer.start(2, in: folder) { configuration, _ in
      configuration.offeredLevel = FeatureLevel(7)
    }
    own.transport.update(peers: [held.address])
    try await eventually("the refusal") { own.lines.count(containing: "is held below") > 0 }
    held.transport.update(peers: [own.address])
    try await eventually("the peer learns why") {
      held.lines.count(containing: "is held below") > 0
    }
    #expect(own.transport.connectedSince(held.id) == nil)
    #expect(held.transport.connectedSince(own.id) == nil)

    level.withLock { $0 = .minimum }
    try await eventually("both directions are open") {
      own.transport.connectedSince(held.id) != nil && held.transport.connectedSince(own.id) != nil
    }
    await own.stop()
    await held.stop()
  }
}
