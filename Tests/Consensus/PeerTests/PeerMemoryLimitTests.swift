import MartletBase
import MartletInternalProto
import MartletPeer
import MartletProto
import MartletRPC
import MartletTestSupport
import Synchronization
import Testing

@Suite(.realTime, .tags(.timers)) struct PeerMemoryLimitTests {
  @Test func limitsComeWithTheProbesAndStayUntilThePeerIsRemoved() async throws {
    let folder = try SocketFolder()
    let known = Mutex<[MemberID: Int]>([:])
    let statedBytes = Atomic<Int64>(200)
    let reportCount = Atomic<Int>(0)
    let own = try await TestPeer.start(1, in: folder) { _, handlers in
      handlers.memoryLimits = { limits in known.withLock { $0 = limits } }
    }
    let current = try await TestPeer.start(2, in: folder) { _, handlers in
      handlers.requests.clusterState = { _, _ throws(PeerRefusal) in
        Martletpb.ClusterStateResponse(memoryLimitBytes: statedBytes.load(ordering: .relaxed))
      }
    }
    let released = try await TestPeer.start(3, in: folder) { _, handlers in
      handlers.requests.clusterState = { _, _ throws(PeerRefusal) in .init() }
      handlers.requests.report = { _, _ throws(PeerRefusal) in
        reportCount.add(1, ordering: .relaxed)
        return Martletpb.MemberReport(memory: Martletpb.MemoryReport(limitBytes: 300))
      }
    }
    func expect(_ limits: [MemberID: Int]) async throws {
      try await eventually("the limits \(limits)") { known.withLock { $0 } == limits }
    }
    own.transport.update(peers: [current.address, released.address])
    try await expect([current.id: 200, released.id: 300])

    statedBytes.store(400, ordering: .relaxed)
    try await expect([current.id: 400, released.id: 300])
    #expect(reportCount.load(ordering: .relaxed) == 1)

    await current.stop()
    own.transport.update(peers: [current.address])
    try await expect([current.id: 400])
    for peer in [own, released] { await peer.stop() }
  }
}
