import Foundation
import MartletClient
import MartletTestSupport
import MartletTesting
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct TypedTests {
  private let numbers = TypedPrefix<Int>("n/")

  @Test func entriesHideNoUndecodableValue() async throws {
    try await withMartlet { client in
      try await client.put(numbers["a"], 1)
      expectEqual(try await client.entries(numbers).map(\.value), [1])
      try await client.put("n/b", "x")
      await expectFailure(.malformedResponse) { _ = try await client.entries(numbers) }
    }
  }

  @Test(arguments: ServerKind.available)
  func aCacheCoalescesChangesAndReportsItsState(kind: ServerKind) async throws {
    try await kind.withFaults { server in
      let admin = server.admin
      for name in ["gone", "spoiled"] { try await admin.put(numbers[name], 0) }
      let cache = try await server.client.cache(numbers)
      var changes = cache.changes.makeAsyncIterator()
      for value in 1...3 { try await admin.put(numbers["hot"], value) }
      try await admin.put(numbers["brief"], 1)
      for name in ["brief", "gone"] { try await admin.delete(numbers[name]) }
      try await admin.put("n/spoiled", "x")
      try await cache.wait(for: admin.put("outside", "").revision)
      var seen: [String] = []
      while seen.count < 5, let change = try await changes.next() {
        switch change {
        case .put(let entry): seen.append("\(entry.name)=\(entry.value)")
        case .delete(let name, _): seen.append("-\(name)")
        case .invalid(let entry): seen.append("?\(entry.name)")
        }
      }
      expectEqual(seen, ["gone=0", "spoiled=0", "hot=3", "-gone", "?spoiled"])
      expectEqual(cache.content.values, [3])
      expectEqual(try await admin.list(numbers).invalid.map(\.name), ["spoiled"])

      await server.disconnect()
      let cut = ContinuousClock.now
      let swap = try Transaction().if(.value(of: numbers["hot"], equals: 3)).then(
        .get(numbers["hot"]),
        .put(numbers["hot"], 4)
      )
      expectEqual(try await admin.commit(swap).value(of: numbers["hot"]), 3)
      try await waitUntil {
        if case .stale(let since, _?) = cache.status { since <= cut } else { false }
      }
      server.reconnect()
      try await cache.synchronize()
      expectEqual(cache["hot"], 4)
      try await waitUntil { cache.status.isCurrent }
      await server.client.close()
      await expectFailure(.closed) { while try await changes.next() != nil {} }
    }
  }

  @Test(arguments: ServerKind.available)
  func anExpiringKeyHasOneLease(kind: ServerKind) async throws {
    try await kind.withClient { client in
      let own = try await client.leases.grant(ttl: .seconds(600)).id
      try await client.put(numbers["a"], 0, lease: own)
      for value in 1...10 { try await client.put(numbers["a"], value, ttl: .seconds(600)) }
      let last = try await client.entry(numbers["a"])?.keyValue.leaseID
      expectEqual(Set(try await client.leases.list()), Set([own, last].compactMap { $0 }))
      // A lease that the application has begun to use stays.
      try await client.put(numbers["b"], 1, lease: last)
      try await client.put(numbers["a"], 11, ttl: .seconds(600))
      expectEqual(try await client.list(numbers).values, [11, 1])
    }
  }

  @Test func descriptionsHaveMessagesAndNoPassword() {
    var configuration = ClientConfiguration()
    configuration.credentials = .init(username: "ann", password: "hunter2")
    var text = "\(configuration) \(String(reflecting: configuration))"
    dump(configuration, to: &text)
    expectEqual([text.contains("ann"), text.contains("hunter2")], [true, false])
    let error: any Error = KeyValueClientError(.noLeader, "no leader", outcome: .notDone)
    expectEqual(error.localizedDescription, "no leader; nothing was done")
    // Beside Foundation's `Operation`.
    expectEqual(TransactionOperation.get(numbers["a"]), .get("n/a"))
  }
}
