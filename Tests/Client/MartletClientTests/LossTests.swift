import MartletClient
import MartletTestSupport
import MartletTesting
import Testing

/// Locks, leaderships and registrations whose keys or leases are taken away.
@Suite(.realTime, .tags(.cluster, .timers))
struct LossTests {
  @Test(arguments: ServerKind.available)
  func aHolderLearnsThatItsKeyWasDeleted(kind: ServerKind) async throws {
    try await kind.withFaults { server in
      await expectFailure(.leaseLost) {
        try await server.client.withLeadership(of: "chair", value: "a", ttl: .seconds(600)) { _ in
          try await server.admin.delete(.prefix("chair/"))
          try await Task.sleep(for: .seconds(60))
        }
      }
      await expectFailure(.leaseLost) {
        try await server.client.withLock("lock") { lock in
          expectEqual(try await lock.commit(Transaction().if(.exists("data"))).succeeded, false)
          try await server.expire(lock.lease.id)
          try await lock.commit(Transaction().then(.put("data", "late")).else(.put("data", "else")))
        }
      }
      expectEqual(try await server.admin.count(.all), 0)
    }
  }

  @Test func aCandidateOutlastsAFullPrefix() async throws {
    try await withTestServer { server in
      try await server.admin.limits.set(prefix: "data/", keys: 1)
      try await server.admin.put("data/a", "")
      let candidacy = server.client.candidacy(for: "chair", value: "a") {
        try await $0.commit(Transaction().then(.put("data/b", "")))
      }
      let running = Task { try await candidacy.run() }
      defer { running.cancel() }
      try await waitUntil { try await server.admin.limits.list().prefixes[0].rejections > 0 }
      try await server.admin.delete("data/a")
      try await waitUntil { try await server.admin.get("data/b") != nil }
    }
  }

  @MainActor @Test func aTakenLockIsNotAvailable() async throws {
    try await withTestServer { server in
      let client = server.client
      var runs: [String] = []
      try await client.withLockIfAvailable("lock") { _ in
        MainActor.preconditionIsolated()
        runs.append("outer")
        try await client.withLockIfAvailable("lock") { _ in runs.append("at once") }
        try await client.withLockIfAvailable("lock", within: .milliseconds(50)) { _ in
          runs.append("later")
        }
        expectEqual(try await client.count(.all), 1)
      }
      expectEqual(runs, ["outer"])
    }
  }

  @Test(arguments: ServerKind.available)
  func servicesReturnAfterALoss(kind: ServerKind) async throws {
    try await kind.withFaults { server in
      let registration = server.client.registration(in: "web", address: "a:1", ttl: .seconds(600))
      let candidacy = server.client.candidacy(for: "chair", value: "a", ttl: .seconds(600)) { _ in
        try await Task.sleep(for: .seconds(600))
      }
      var leaders = server.admin.elections.leaders(of: "chair").map { $0?.text ?? "none" }
        .makeAsyncIterator()
      expectEqual(try await leaders.next(), "none")
      server.makeNextWriteUnknown(isApplied: false)
      let running = [Task { try await registration.run() }, Task { try await candidacy.run() }]
      try await waitUntil { registration.isRegistered && candidacy.isLeader }
      try await server.expireLeases(prefix: "")
      for name in ["a", "none", "a"] { expectEqual(try await leaders.next(), name) }
      try await waitUntil { try await server.admin.get("web/a:1") != nil }
      for task in running {
        task.cancel()
        try await task.value
      }
      expectEqual(try await leaders.next(), "none")
      expectEqual(try await server.admin.count(.all), 0)

      let failing = server.client.candidacy(for: "chair", value: "b") { _ in
        try await server.client.update("missing", "")
      }
      await expectFailure(.keyNotFound) { try await failing.run() }
    }
  }

  @Test(arguments: ServerKind.available)
  func injectedFaultsReachTheProgram(kind: ServerKind) async throws {
    try await kind.withFaults { server in
      for isApplied in [false, true] {
        server.makeNextWriteUnknown(isApplied: isApplied)
        await expectFailure(.unavailable, .unknown) { try await server.client.put("k", "v") }
        expectEqual(try await server.client.get("k") != nil, isApplied)
      }
      let watch = try await server.client.watch("k")
      var states = server.client.connectionStates.makeAsyncIterator()
      while await states.next() != .connected {}
      await server.disconnect()
      expectEqual(await "\(states.next() as Any)".contains("disconnected"), true)
      try await server.admin.delete("k")
      try await server.compact()
      server.reconnect()
      expectEqual(await states.next(), .connected)
      await expectFailure(.compacted) { _ = try await watch.first { _ in true } }
      await server.client.close()
      expectEqual(await states.next(), nil)
    }
  }
}
