import MartletClient
import MartletTestSupport
import Testing

/// No call disturbs another, and a scope reports the loss of its lock.
@Suite(.realTime, .tags(.timers)) struct InterferenceTests {
  @Test(.timeLimit(.minutes(2)), arguments: ServerKind.single)
  func aWatchOfTheFutureWithholdsNoProgress(_ kind: ServerKind) async throws {
    try await kind.withClient { client in
      let revision = try await client.put("other", "").revision
      let future = try await client.watch("k", WatchOptions(startRevision: revision + 2))
      let watch = try await client.watch("quiet")
      await watch.requestProgress()
      #expect(try await watch.batches.first { _ in true }?.revision == revision)
      for value in ["early", "wanted"] { try await client.put("k", value) }
      #expect(try await future.first { _ in true }?.keyValue.text == "wanted")
    }
  }

  @Test(arguments: ServerKind.single)
  func watchesThatAreCreatedTogetherGetTheirOwnEvents(_ kind: ServerKind) async throws {
    try await kind.withClient { client in
      try await withThrowingDiscardingTaskGroup { group in
        for number in 0..<60 {
          group.addTask {
            // A proxy creates the watches of one key together.
            let key = "k\(number % 2 == 0 ? 0 : number)"
            let revision = try await client.put("other", "").revision
            let options = WatchOptions(startRevision: number % 3 == 0 ? revision + 1 : nil)
            let watch = try await client.watch(key, options)
            try await client.put(key, "")
            #expect(try await watch.first { _ in true }?.keyValue.keyText == key)
          }
        }
      }
    }
  }

  @Test(arguments: ServerKind.single)
  func aFencedCommitTakesAFullBatch(_ kind: ServerKind) async throws {
    try await kind.withClient { client in
      let batch = Transaction().then((0..<128).map { .put("k\($0)", "v") })
      try await client.withLock("lock") { lock in
        #expect(try await lock.commit(batch).results.count == 128)
        let failed = try await lock.commit(batch.if(.isMissing("k0")).else(.get("k0")))
        #expect(!failed.succeeded && failed.results.count == 1)
        #expect(failed.keyValues(at: 0).first?.text == "v")
        let nested = try await lock.commit(Transaction().if(.isMissing("k0")).else(.delete("k1")))
        #expect(!nested.succeeded && nested.results.count == 1)
      }
      #expect(try await client.get("k1") == nil)
    }
  }

  @Test(arguments: ServerKind.single)
  func aTryLockThatLosesWritesNothing(_ kind: ServerKind) async throws {
    try await kind.withClient { client in
      try await client.withLock("lock") { lock in
        let won = try await client.withLockIfAvailable("lock") { _ in true }
        #expect(won == nil)
        #expect(try await client.put("k", "").revision == lock.fencingToken + 1)
      }
    }
  }

  @Test(arguments: [true, false])
  func aClosureThatReturnsAfterALossThrows(revokes: Bool) async throws {
    try await withMartlet { client in
      await expectFailure(.leaseLost) {
        try await client.withLock("lock") { lock in
          if revokes { return try await client.leases.revoke(lock.lease.id) }
          try await Task.sleep(for: .milliseconds(20))
          _ = try? await client.delete(lock.key.key)
        }
      }
    }
  }

  @Test func aClosureMayGiveUpItsOwnKey() async throws {
    try await withMartlet { client in
      try await client.withLeadership(of: "election", value: "") { held in
        try await Task.sleep(for: .milliseconds(20))
        try? await client.elections.resign(held.leadership)
      }
      try await client.withLock("lock") { lock in
        try await Task.sleep(for: .milliseconds(20))
        try? await client.locks.unlock(lock.key)
      }
    }
  }
}
