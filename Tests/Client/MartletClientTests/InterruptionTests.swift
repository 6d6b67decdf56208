import MartletClient
import MartletServer
import MartletTestSupport
import MartletTesting
import Testing

/// Members that stall, hide behind a relay, or return with another history.
@Suite(.realTime, .tags(.cluster, .timers))
struct InterruptionTests {
  @Test func aNewLoopContinuesWithinATransaction() async throws {
    try await withMartlet { client in
      let watch = try await client.watch(.all)
      try await client.commit(Transaction().then(["a", "b", "c"].map { .put($0, "") }))
      for key in ["x", "y"] { try await client.put(key, "") }
      for key in ["a", "b"] { expectEqual(try await watch.first { _ in true }?.key, key.bytes) }
      expectEqual(try await watch.batches.first { _ in true }?.events.first?.key, "c".bytes)
    }
  }

  /// The second member stands for a restored cluster: it has the same IDs, and is behind, level or ahead.
  @Test(arguments: 1...3)
  func anotherHistoryIsNoticed(writeCount: Int) async throws {
    try await withMember { _, restored in
      try await withClient([restored]) { client in
        for _ in 0..<writeCount { try await client.put("k", "restored") }
      }
      try await withTestServer { server in
        let client = server.client
        let watch = try await client.watch("k")
        for _ in 0..<2 { try await client.put("k", "discarded") }
        _ = try await watch.first { $0.keyValue.version == 2 }
        let cache = try await client.cache(.all)
        var changes = client.follow(.all).makeAsyncIterator()
        _ = try await changes.next()

        await server.disconnect()
        try client.setEndpoints([restored])
        server.reconnect()
        try await waitUntil { cache.content["k"]?.text == "restored" }
        expectEqual(try await changes.next(), try await client.get("k").map(RangeChange.put))
        await expectFailure(.compacted) { _ = try await watch.first { _ in true } }
      }
    }
  }

  /// Both histories lack the key at the revision of the watch's last event.
  @Test func anotherHistoryIsNoticedAfterADeletion() async throws {
    try await withMember { _, restored in
      try await withClient([restored]) { client in
        for key in ["other", "other", "k"] { try await client.put(key, "restored") }
      }
      try await withTestServer { server in
        let watch = try await server.client.watch("k")
        try await server.admin.put("k", "discarded")
        try await server.admin.delete("k")
        _ = try await watch.first { $0.kind == .delete }
        await server.disconnect()
        try server.client.setEndpoints([restored])
        server.reconnect()
        await expectFailure(.compacted) { _ = try await watch.first { _ in true } }
      }
    }
  }

  @Test func callsAndStreamsLeaveAStalledMember() async throws {
    try await withMember { _, address in
      try await withProxies(2, to: address) { proxies in
        // Without pings, only the stall detection can move the watches.
        try await withClient(proxies.map(\.address), \.keepaliveInterval, .seconds(3600)) {
          client in
          var watches: [Watch] = []
          for _ in 0..<4 { watches.append(try await client.watch("k")) }
          proxies[0].set(.hang)
          try await withClient([address]) { try await $0.put("k", "v") }
          for watch in watches {
            expectEqual(try await watch.first { _ in true }?.keyValue.text, "v")
          }
          for _ in 0..<4 { try await client.put("k", "w") }
        }
      }
    }
  }

  @Test func aMemberThatStalledWhileIdleGetsNoWrite() async throws {
    try await withMember { _, address in
      try await withProxies(2, to: address) { proxies in
        try await withClient(proxies.map(\.address)) { client in
          for _ in 0..<4 { _ = try await client.get("k") }
          proxies[0].set(.hang)
          try await Task.sleep(for: .seconds(2))
          for _ in 0..<4 { try await client.put("k", "v") }
        }
      }
    }
  }

  @Test func onlyURLsOfTheSameClusterReplaceAnEndpoint() async throws {
    try await withMember(\.initialClusterToken, "stranger") { _, stranger in
      try await withMember(\.advertiseClientURLs, ["http://127.0.0.1:1", "http://\(stranger)"]) {
        _,
        tunnel in
        try await withClient([tunnel]) { client in
          try await client.syncMembers()
          expectEqual(client.endpoints, [tunnel])
        }
      }
      // An embedded member advertises its port.
      try await withClient([stranger]) { client in
        try await client.syncMembers()
        expectEqual(client.endpoints, ["http://\(stranger)"])
      }
    }
  }
}
