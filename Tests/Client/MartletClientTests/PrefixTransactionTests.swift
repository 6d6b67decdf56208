import MartletClient
import MartletTestSupport
import Testing

/// `transact` with reads of a prefix, and under a lock or a leadership.
@Suite(.realTime, .tags(.cluster, .timers))
struct PrefixTransactionTests {
  enum Interference: CaseIterable {
    case creation, change, deletion, replacement, neighbor
  }

  private func fill(_ store: some KeyValueStore, count: Int) async throws {
    for start in stride(from: 0, to: count, by: 100) {
      let names: [String] = (start..<min(count, start + 100)).map { "p/\($0)" }
      try await store.commit(Transaction().then(names.map { .put($0, "v") }))
    }
  }

  /// The sizes are below and above the limit of a transaction's conditions, and above that of a page.
  @Test(arguments: ServerKind.available, [1, 125, 126, 1100])
  func anyChangeOfThePrefixIsAConflict(server: ServerKind, count: Int) async throws {
    try await server.withClient { client in
      let app: Namespace = client.namespace("app/")
      let victim: String = "p/\(count / 2)"
      try await fill(app, count: count)
      try await app.withLock("lock") { lock in
        for interference in Interference.allCases {
          var runs: Int = 0
          try await lock.transact { store in
            runs += 1
            store.put("seen", "\(try await store.get(prefix: "p/").count)")
            store.put("runs/\(runs)", "")
            guard runs == 1 else { return }
            if [.deletion, .replacement].contains(interference) { try await app.delete(victim) }
            if [.change, .replacement].contains(interference) { try await app.put(victim, "v") }
            if interference == .creation { try await app.put("p/new", "v") }
            if interference == .neighbor { try await app.put("p0", "v") }
          }
          #expect(runs == (interference == .neighbor ? 1 : 2), "\(interference)")
          let present: Int64 = try await app.count(.prefix("p/"))
          #expect(try await app.get("seen")?.text == "\(present)")
          #expect(try await app.get(prefix: "runs/").map(\.keyText) == ["runs/\(runs)"])
          try await app.commit(
            Transaction().then(.delete(.prefix("runs/")), .delete("p/new"), .put(victim, "v"))
          )
        }
      }
    }
  }

  @Test func concurrentTransactionsKeepALimit() async throws {
    try await withMartlet { client in
      try await withThrowingDiscardingTaskGroup { group in
        for worker in 0..<8 {
          group.addTask {
            try await client.transact { store in
              if try await store.get(prefix: "slots/").count < 3 {
                store.put("slots/\(worker)", "")
              }
            }
          }
        }
      }
      #expect(try await client.count(.prefix("slots/")) == 3)
    }
  }

  @Test func aPrefixIsReadAtOneRevisionWithTheOwnWrites() async throws {
    try await withMartlet { client in
      let numbers = TypedPrefix<Int>("n/")
      for name in ["a", "b", "c"] { try await client.put(numbers[name], 1) }
      try await client.transact(isolation: .snapshot, attemptsMax: 1) { store in
        _ = try await store.get("other")
        try await client.put("n/late", "not a number")
        store.delete(numbers["a"])
        try store.put(numbers["d"], 4)
        #expect(try await store.entries(numbers).map(\.name) == ["b", "c", "d"])
        try store.update(numbers["b"], 2)
        #expect(try await store.list(numbers).values == [2, 1, 4])
      }
      #expect(try await client.list(numbers).values == [2, 1, 4])
      #expect(
        try await client.transact { try await $0.list(numbers) }.invalid.map(\.name) == ["late"]
      )
      await expectFailure(.malformedResponse) {
        _ = try await client.transact { try await $0.entries(numbers) }
      }
    }
  }

  @Test func aKeyOfAPrefixKeepsItsLease() async throws {
    try await withMartlet { client in
      try await client.put("p/a", "v", ttl: .seconds(1000))
      await expectFailure(.invalidArgument) {
        try await client.transact { store in
          for pair in try await store.get(prefix: "p/") { store.put(pair.key, "w") }
        }
      }
    }
  }

  @Test(arguments: [false, true], [false, true])
  func aFormerHolderCommitsNothing(isLeader: Bool, writes: Bool) async throws {
    try await withMartlet { client in
      var hasReturned: Bool = false
      func step(_ store: StoreTransaction) async throws {
        _ = try await store.get(prefix: "p/")
        if writes { store.put("p/a", "v") }
        try await client.delete(.prefix("held/"))
      }
      await expectFailure(.leaseLost) {
        if isLeader {
          try await client.withLeadership(of: "held", value: "") { leader in
            try await leader.transact { try await step($0) }
            hasReturned = true
          }
        } else {
          try await client.withLock("held") { lock in
            try await lock.transact { try await step($0) }
            hasReturned = true
          }
        }
      }
      let written: Int64 = try await client.count(.prefix("p/"))
      #expect(written == 0 && !hasReturned)
    }
  }
}
