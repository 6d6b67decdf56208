import Foundation
import MartletClient

extension PublicCalls {
  func writes() async {
    let own = TypedKey<Int>("app/own")
    await call("KV.put", .write) { try await client.kv.put(own.name, "1", returnsPrevious: true) }
    await call("KV.put", .write) { try await client.kv.put(own.name, encoding: 1) }
    await call("KV.put", .write) { try await client.kv.put(own.name, "1", ttl: .seconds(60)) }
    await call("KV.update", .write) { try await client.kv.update(own.name, "2") }
    await call("KV.delete", .write) { try expect(await client.kv.delete(own.name).count == 1) }
    await call("KV.delete", .write) { try await client.kv.delete(.prefix(own.name)) }
    await call("KV.commit", .write) {
      try await client.kv.commit(Transaction().if(.isMissing(own)).then(.put(own, 1)))
    }
    await call("KeyValueStore.put", .write) {
      try await client.put(own.name, "1", returnsPrevious: true)
    }
    await call("KeyValueStore.put", .write) { try await client.put(own.name, encoding: 1) }
    await call("KeyValueStore.put", .write) {
      try await client.put(own.name, "1", ttl: .seconds(60))
    }
    await call("KeyValueStore.update", .write) { try await client.update(own.name, "2") }
    await call("KeyValueStore.delete", .write) {
      try expect(await client.delete(own.name).count == 1)
    }
    await call("KeyValueStore.delete", .write) { try await client.delete(.prefix(own.name)) }
    await call("KeyValueStore.commit", .write) {
      try await client.commit(Transaction().if(.isMissing(own)).then(.put(own, 1)))
    }
    await call("KeyValueStore.put", .write) { try await client.put(own, 1) }
    await call("KeyValueStore.put", .write) { try await client.put(own, 1, ttl: .seconds(60)) }
    await call("KeyValueStore.transact", .write) {
      try await client.transact { try $0.update(own, await $0.get(own) ?? 0) }
    }
    await call("Leases.grant KV.bind Leases.keepAlive Leases.revoke", .write) {
      let lease: LeaseID = try await newLease()
      try await client.kv.bind(own.name, to: lease)
      try await client.leases.keepAlive(lease)
      try await client.leases.revoke(lease)
    }
    await call("KeyValueStore.delete", .write) { try await client.delete(own) }
    await call("KeyValueStore.withLease", .write) {
      try await client.withLease(ttl: .seconds(60)) {
        _ = try await client.put(own, 1, lease: $0.id)
      }
    }
  }

  func coordination() async {
    let change: Transaction = Transaction().then(.put("app/own", "1"))
    await call("Locks.lock Locks.unlock", .write) {
      try await client.locks.unlock(client.locks.lock("app/lock", lease: newLease()))
    }
    await call("KeyValueStore.withLock HeldLock.commit KeyValueStore.withLockIfAvailable", .write) {
      try await client.withLock("app/lock") { lock in
        try expect(
          await client.withLockIfAvailable("app/lock", within: .milliseconds(100), { _ in 1 })
            == nil
        )
        try await lock.commit(change)
      }
    }
    await call("Elections.campaign Elections.proclaim Elections.resign", .write) {
      let won = try await client.elections.campaign("app/led", value: "", lease: newLease())
      try await client.elections.proclaim("new", as: won)
      try await client.elections.resign(won)
    }
    await call("KeyValueStore.withLeadership HeldLeadership.commit HeldLeadership.proclaim", .write)
    {
      try await client.withLeadership(of: "app/led", value: "") { leadership in
        try await leadership.commit(change)
        try await leadership.proclaim("new")
      }
    }
    await call("HeldLock.transact HeldLeadership.transact", .write) {
      try await client.withLock("app/lock") { try await $0.transact { $0.put("app/held", "") } }
      try await client.withLeadership(of: "app/led", value: "") {
        try await $0.transact { $0.delete("app/held") }
      }
    }
    await call("KeyValueStore.candidacy Candidacy.run", .write) {
      let candidacy = client.candidacy(for: "app/service", value: "") { _ in
        try await Task.sleep(for: .seconds(60))
      }
      try await runUntilItsKeyExists { try await candidacy.run() }
    }
    await call("KeyRegistration.run", .write) {
      let registration = client.registration(in: "app/service", address: "a:1")
      try await runUntilItsKeyExists { try await registration.run() }
    }
  }

  private func runUntilItsKeyExists(
    _ service: @escaping @Sendable () async throws -> Void
  ) async throws {
    let watch: Watch = try await client.watch(.prefix("app/service/"), WatchOptions(only: .put))
    try await withThrowingTaskGroup { group in
      group.addTask(operation: service)
      group.addTask { _ = try await first(watch) }
      try await group.next()
      group.cancelAll()
    }
  }
}
