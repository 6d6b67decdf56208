import Foundation
import MartletClient

extension PublicCalls {
  func reads() async {
    await call("KV.get") { try expect(await client.kv.get(key, options)?.text == "1") }
    await call("KV.get") { try expect(await client.kv.get(key, as: Int.self, options) == 1) }
    await call("KV.get") { try expect(await client.kv.get(prefix: data.name, options).count == 1) }
    await call("KV.range") { try expect(await client.kv.range(data.range, options).count == 1) }
    await call("KV.count") { try expect(await client.kv.count(data.range, options) == 1) }
    await call("KV.commit") {
      try expect(await client.kv.commit(Transaction().then(.range(data.range, options))).succeeded)
    }
    await call("KeyValueStore.get") { try expect(await client.get(key, options)?.text == "1") }
    await call("KeyValueStore.get") {
      try expect(await client.get(key, as: Int.self, options) == 1)
    }
    await call("KeyValueStore.get") {
      try expect(await client.get(prefix: data.name, options).count == 1)
    }
    await call("KeyValueStore.range") {
      try expect(await client.range(data.range, options).count == 1)
    }
    await call("KeyValueStore.count") { try expect(await client.count(data.range, options) == 1) }
    await call("KeyValueStore.commit") {
      try expect(await client.commit(Transaction().then(.range(data.range, options))).succeeded)
    }
    await call("KV.pages") {
      try expect(await first(client.kv.pages(data.range, options)).count == 1)
    }
    await call("KV.stream") {
      try expect(await first(client.kv.stream(data.range, options)).text == "1")
    }
    await call("KV.stream") { try await first(client.namespace("app/").kv.stream(.all, options)) }
    await call("KeyValueStore.get") { try expect(await client.get(data["a"], options) == 1) }
    await call("KeyValueStore.entry") {
      try expect(await client.entry(data["a"], options)?.value == 1)
    }
    await call("KeyValueStore.entries") {
      try expect(await client.entries(data, options).count == 1)
    }
    await call("KeyValueStore.list") { try expect(await client.list(data, options).count == 1) }
    await call("KeyValueStore.transact StoreTransaction.get", .quorum) {
      try expect(await client.transact { try await $0.get(key) } != nil)
    }
    await call("StoreTransaction.get", .quorum) {
      try expect(await client.transact { try await $0.get(data["a"]) } == 1)
    }
    await call("StoreTransaction.get StoreTransaction.list StoreTransaction.entries", .quorum) {
      try expect(await client.transact { try await $0.get(prefix: data.name) }.count == 1)
      try expect(await client.transact { try await $0.list(data) }["a"] == 1)
      try expect(await client.transact { try await $0.entries(data) }.count == 1)
    }
    await call("StoreHistory.versions", .quorum) {
      try expect(await client.history.versions(of: key).last?.origin?.author == "root")
    }
    await call("ClusterCredentials.renewCertificate", .quorum) {
      try expect(await !client.credentials.renewCertificate().isRenewed)
    }
    await call("StoreTransaction.text", .quorum) {
      try expect(await client.transact { try await $0.text(key) } == "1")
    }
    await call("Leases.status") {
      guard let lease = try await stored().leaseID else { throw WrongResult() }
      try expect(await client.leases.status(of: lease, includesKeys: true).keys == [key.bytes])
    }
    await call("Elections.leader", .quorum) {
      try expect(await client.elections.leader(of: "app/data").text == "1")
    }
    await call("StoreHistory.earliestTime") {
      try expect(await client.history.earliestTime() != nil)
    }
    await call("StoreHistory.origins") {
      try expect(await client.history.origins(of: [(key.bytes, stored().modRevision)])[0] != nil)
    }
    await call("StoreHistory.origin StoreHistory.revision") {
      let revision: Int64 = try await stored().modRevision
      guard let time = try await client.history.origin(of: key, at: revision)?.time else {
        throw WrongResult()
      }
      try expect(
        await client.history.revision(at: time + 0.001, isSerializable: options.isSerializable)
          >= revision
      )
    }
  }

  func watches() async {
    let all = WatchOptions(startRevision: 1)
    let space: Namespace = client.namespace(data.name)
    await call("Client.watch") { try await first(client.watch(key, all)) }
    await call("Client.watch") { try await first(client.watch(data.range, all)) }
    await call("Namespace.watch") { try await first(space.watch("a", all)) }
    await call("Namespace.watch") { try await first(space.watch(.all, all)) }
    await call("KeyValueStore.watch") { try await first(client.watch(data, all)) }
    await call("KeyValueStore.watch") { try await first(client.watch(data["a"], all)) }
    await call("Watch.requestProgress Watch.batches Watch.cancel") {
      let watch: Watch = try await client.watch(key)
      await watch.requestProgress()
      try await first(watch.batches)
      await watch.cancel()
    }
    await call("Client.follow RangeChanges.batches") {
      try expect(await first(client.follow(data.range).batches).changes.count == 1)
    }
    await call("Namespace.follow") { try await first(space.follow(.all)) }
    await call("Client.cache") { try expect(await client.cache(data.range).content.count == 1) }
    await call("Namespace.cache") { try expect(await space.cache(.all).content.count == 1) }
    await call("KeyValueStore.cache") { try expect(await client.cache(data["a"]).value == 1) }
    await call("KeyValueStore.cache TypedCache.changes TypedCache.wait TypedCache.run") {
      let cache: TypedCache<Int> = try await client.cache(data)
      let running = Task { try await cache.run() }
      try await first(cache.changes)
      try await cache.wait(for: stored().modRevision)
      try expect(!(options.isSerializable && cache.status.isCurrent))
      running.cancel()
      try await running.value
    }
    await call("TypedCache.synchronize", .quorum) { try await client.cache(data).synchronize() }
    await call("KeyValueStore.discover") {
      try expect(await client.discover("app/data").content.invalid.count == 1)
    }
    await call("Elections.leaders") {
      try expect(await first(client.elections.leaders(of: "app/data")) != nil)
    }
    await call("Client.connectionStates") { try await first(client.connectionStates) }
  }
}
