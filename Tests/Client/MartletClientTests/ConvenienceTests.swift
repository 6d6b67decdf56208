import Foundation
import MartletClient
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// What makes programs shorter.
@Suite(.realTime, .tags(.timers))
struct ConvenienceTests {
  @Test(arguments: ServerKind.available)
  func aClientAndANamespaceAreStores(server: ServerKind) async throws {
    try await server.withClient { client in
      let stores: [any KeyValueStore] = [client, client.namespace("app/")]
      for store in stores {
        try await store.put("s/a", "1")
        try await store.put("s/b", encoding: ["2"])
        try await store.update("s/a", "3")
        #expect(try await store.get("s/a")?.text == "3")
        #expect(try await store.get("s/b", as: [String].self) == ["2"])
        #expect(try await store.get(prefix: "s/").map(\.keyText) == ["s/a", "s/b"])
        #expect(try await store.range(.prefix("s/"), RangeOptions(limit: 1)).hasMore)
        #expect(try await store.commit(Transaction().if(.exists("s/a"))).succeeded)
        try await store.delete("s/a")
        #expect(try await store.count(.prefix("s/")) == 1)
      }
      try await client.delete(.all)
      #expect(try await client.count(.all) == 0)
    }
  }

  @Test(arguments: ServerKind.available)
  func bytesOfOtherLibrariesAreKeysAndValues(server: ServerKind) async throws {
    try await server.withClient { client in
      let key = ByteBuffer(string: "buffer")
      try await client.put(key, Data([1, 2]))
      let value = try #require(try await client.get(key.readableBytesView)?.value)
      #expect(Data(value) == Data([1, 2]))
      var rest = ByteBuffer(bytes: [3, 4, 5])
      rest.moveReaderIndex(forwardBy: 1)
      try await client.put(Data(Array("data".utf8)), rest)
      #expect(try await client.get("data")?.value == [4, 5])
    }
  }

  @Test(arguments: ServerKind.available)
  func aKeyMayHaveATimeToLive(server: ServerKind) async throws {
    try await server.withClient { client in
      try await client.put("brief", "1", ttl: .seconds(1000))
      let lease = try #require(try await client.get("brief")?.leaseID)
      #expect(try await client.leases.status(of: lease).ttl == .seconds(1000))
      try await client.leases.revoke(lease)
      #expect(try await client.get("brief") == nil)
      // No lease is left of a put that is refused.
      await expectFailure(.emptyKey) { try await client.put("", "1", ttl: .seconds(1000)) }
      try await eventually { try await client.leases.list().isEmpty }
    }
  }

  @Test(arguments: ServerKind.available)
  func transactionsMayKeepTheLease(server: ServerKind) async throws {
    try await server.withClient { client in
      let lease = try await client.leases.grant(ttl: .seconds(1000)).id
      try await client.put("a", "1", lease: lease)
      try await client.commit(Transaction().then(.update("a", "2")))
      #expect(try await client.get("a")?.leaseID == lease)
      try await client.transact { store in
        store.update("a", (try await store.text("a") ?? "") + "3")
      }
      let value = try await client.get("a")
      #expect(value?.leaseID == lease && value?.text == "23")
      try await client.commit(Transaction().then(.bind("a", to: nil)))
      #expect(try await client.get("a")?.leaseID == nil)
      await expectFailure(.keyNotFound) {
        try await client.commit(Transaction().then(.update("missing", "1")))
      }
    }
  }

  /// Its state is used by closures that run while it waits.
  private actor Counter {
    private(set) var count = 0

    func run(_ client: Client) async throws {
      try await client.withLease(ttl: .seconds(60)) { _ in self.count += 1 }
      try await client.withLock("lock", ttl: .seconds(60)) { _ in self.count += 1 }
      try await client.withLeadership(of: "chair", value: "1", ttl: .seconds(60)) { _ in
        self.count += 1
      }
      try await client.transact { store in
        self.count += 1
        store.put("count", "\(self.count)")
      }
    }
  }

  @Test func closuresInAnActorUseItsState() async throws {
    try await withMartlet { client in
      let counter = Counter()
      try await counter.run(client)
      #expect(await counter.count == 4)
      #expect(try await client.get("count")?.text == "4")
    }
  }

  private func views(_ address: String) async throws -> (KV, Watch) {
    let client = try Client(endpoints: [address])
    return (client.kv, try await client.watch("a"))
  }

  @Test func viewsAndWatchesKeepTheirClientOpen() async throws {
    try await withMember { _, address in
      try await withProxies(1, to: address) { proxies in
        var kept: (KV, Watch)? = try await views(proxies[0].address)
        let kv = try #require(kept?.0)
        try await kv.put("a", "1")
        for try await event in try #require(kept?.1) {
          #expect(event.keyValue.text == "1")
          break
        }
        kept = nil
        try await kv.put("a", "2")
        #expect(proxies[0].openCount == 1)
        withExtendedLifetime(kv) {}
      }
    }
  }

  @Test func aServiceRunsUntilItIsCancelledOrClosed() async throws {
    try await withMember { _, address in
      let first = try Client(endpoints: [address])
      let cancelled = Task { await first.run() }
      try await first.put("a", "1")
      cancelled.cancel()
      await cancelled.value
      await expectFailure(.closed) { try await first.put("a", "2") }

      let second = try Client(endpoints: [address])
      let closed = Task { await second.run() }
      try await second.put("a", "3")
      await second.close()
      await closed.value
    }
  }

  @Test func connectionsLiveOnTheGroupThatIsGiven() async throws {
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    try await withMember { _, address in
      let other = try Client(endpoints: [address])
      try await withClient([address], \.eventLoopGroup, group) { client in
        try await client.put("a", "1")
        // Nothing happens while the group's only thread is busy.
        let gate = DispatchSemaphore(value: 0)
        let busy = group.next().submit { gate.wait() }
        let put = Task { try await client.put("a", "2") }
        for count in 0..<20 { try await other.put("b", "\(count)") }
        #expect(try await other.get("a")?.text == "1")
        gate.signal()
        try await busy.get()
        _ = try await put.value
        #expect(try await other.get("a")?.text == "2")
      }
      await other.close()
    }
    try await group.shutdownGracefully()
  }
}

@Suite(.tags(.threads))
struct StoppedEventLoopTests {
  /// In SwiftNIO's strict mode, a task for a stopped event loop is a crash.
  @Test func aStreamMayOutliveTheProgramsEventLoops() async {
    await #expect(processExitsWith: .success) {
      setenv("SWIFTNIO_STRICT", "1", 1)
      let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
      try await withMember { _, address in
        try await withClient([address], \.eventLoopGroup, group) { client in
          let lease = try await client.leases.grant(ttl: .seconds(600)).id
          _ = try await client.elections.campaign("chair", value: "1", lease: lease)
          var leaders = client.elections.leaders(of: "chair").compactMap { $0 }.makeAsyncIterator()
          #expect(try await leaders.next()?.text == "1")
          await client.close()
          try await group.shutdownGracefully()
          withExtendedLifetime(leaders) {}
        }
      }
    }
  }
}
