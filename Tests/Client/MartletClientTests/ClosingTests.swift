import MartletClient
import MartletTestSupport
import Testing

/// After a client is closed, none of its connections, tasks and objects is left.
@Suite(.realTime, .tags(.cluster, .timers))
struct ClosingTests {
  /// A weak reference to an object that should be freed.
  private struct Remains {
    weak var object: AnyObject?
  }

  @Test(arguments: ServerKind.single)
  func nothingIsLeft(server: ServerKind) async throws {
    try await server.run { target in
      try await withProxies(2, to: target) { proxies in
        var remains: [Remains] = []
        var watch: Watch?
        try await use(proxies, &remains, &watch)
        #expect(remains.count >= 8)
        // Connections are closed when `close` returns on this side, and then on the other.
        try await eventually { proxies.allSatisfy { $0.openCount == 0 } }
        // A watch that is still referenced ends with an error, and keeps nothing else in memory.
        await expectFailure(.closed) {
          for try await _ in try #require(watch) {}
        }
        watch = nil
        try await eventually { remains.allSatisfy { $0.object == nil } }
      }
    }
  }

  /// Starts every kind of operation on a client, and closes the client while they run.
  private func use(
    _ proxies: [FaultProxy],
    _ remains: inout [Remains],
    _ watch: inout Watch?
  ) async throws {
    let dead = FailoverTests.dead[0]
    var configuration = ClientConfiguration(endpoints: proxies.map(\.address) + [dead])
    configuration.memberSyncInterval = .seconds(3600)
    let client = try Client(configuration)
    for _ in 0..<6 { try await client.kv.put("a", "1") }
    let open = try await client.watch("a")
    watch = open
    let tasks = [
      Task { for try await _ in try await client.watch(.prefix("b")) {} },
      Task { for try await _ in client.elections.leaders(of: "chair") {} },
      // One of these two tasks gets the lock, and the other waits for it.
      Task { try await client.withLock("lock") { _ in try await Task.sleep(for: .seconds(600)) } },
      Task { try await client.withLock("lock") { _ in try await Task.sleep(for: .seconds(600)) } },
      Task { for try await _ in client.maintenance.snapshot() {} },
    ]
    try await eventually { try await client.kv.count(.prefix("lock/")) == 2 }
    try await eventually { client.sharedWatchStreamCount > 0 }
    // Endpoints that were removed while they had calls under way are closed, too.
    try client.setEndpoints([proxies[1].address, dead])
    remains = client.parts.map { Remains(object: $0) }
    await client.close()
    for task in tasks { await ended(task) }
    #expect(client.sharedWatchStreamCount == 0)
  }

  /// Waits for a task, which ends with the client or because nothing is left to do.
  private func ended(_ task: Task<Void, any Error>) async {
    do {
      try await task.value
    } catch let error as ClientError {
      #expect(error.code == .closed || error.code == .leaseLost, "\(error)")
    } catch {
      Issue.record("\(error)")
    }
  }

  /// A client that is released without being closed closes itself.
  @Test func lettingGoCloses() async throws {
    try await withMember { _, target in
      try await withProxies(1, to: target) { proxies in
        var remains: [Remains] = []
        try await forget(proxies[0], &remains)
        try await eventually { proxies[0].openCount == 0 }
        try await eventually { remains.allSatisfy { $0.object == nil } }
      }
    }
  }

  private func forget(_ proxy: FaultProxy, _ remains: inout [Remains]) async throws {
    let client = try Client(endpoints: [proxy.address])
    try await client.kv.put("a", "1")
    _ = try await client.watch("a")
    remains = client.parts.map { Remains(object: $0) }
    #expect(proxy.openCount == 1)
  }
}
