import Foundation
import MartletClient
import MartletTestSupport
import MartletTesting
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct TypedTests {
  private let numbers = TypedPrefix<Int>("n/")

  private func recoded<Value: Codable & Sendable>(
    _ text: String,
    _: Value.Type,
    _ coder: any ValueCoder
  ) throws -> String {
    let key = TypedKey<Value>("k", coder: coder)
    return String(
      decoding: try key.encode(key.decode(KeyValue(key: "k", value: text))),
      as: UTF8.self
    )
  }

  @Test func codersWriteWhatOtherLanguagesRead() async throws {
    let dates =
      #"["2026-12-31T10:00:00Z","2026-12-31T12:00:00.123456789+02:00","1969-12-31T23:59:59.007Z"]"#
    let written = #"["2026-12-31T10:00:00Z","2026-12-31T10:00:00.123Z","1969-12-31T23:59:59.007Z"]"#
    expectEqual(try recoded(dates, [Date].self, .json), written)
    expectEqual(try recoded(written, [Date].self, .json), written)
    // Go's zero time.
    expectEqual(try recoded("0001-01-01T00:00:00Z", Date.self, .text), "0001-01-01T00:00:00Z")
    expectEqual(try JSONValueCoder().encode(Date(timeIntervalSinceReferenceDate: 5)), "5".bytes)
    for text in ["", "7", "null", "\"quoted\"", "a\nb\\"] {
      expectEqual(try recoded(text, String.self, .text), text)
    }
    expectEqual(try recoded("7\n", Int.self, .text), "7")
    await expectFailure(.malformedResponse) { _ = try recoded("seven", Int.self, .text) }
    await expectFailure(.invalidArgument) {
      _ = try TypedKey<Date>("k").encode(Date(timeIntervalSince1970: .nan))
    }
    let instance = #"{"Addr":"a:1","Metadata":null,"Op":0}"#
    expectEqual(
      try recoded(#"{"Op":0,"Addr":"a:1","Metadata":{"x":1}}"#, ServiceInstance.self, .json),
      instance
    )
  }

  @Test func bothJSONCodersReadBothFormsOfADate() async throws {
    let mixed: String = #"[5,-0.5,"2001-01-01T00:00:07Z"]"#
    let portable: String =
      #"["2001-01-01T00:00:05Z","2000-12-31T23:59:59.500Z","2001-01-01T00:00:07Z"]"#
    expectEqual(try recoded(mixed, [Date].self, .json), portable)
    expectEqual(try recoded(mixed, [Date].self, JSONValueCoder()), "[5,-0.5,7]")
    for text in ["true", "null", #""soon""#] {
      await expectFailure(.malformedResponse) { _ = try recoded(text, Date.self, .json) }
      await expectFailure(.malformedResponse) { _ = try recoded(text, Date.self, JSONValueCoder()) }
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
