import MartletClient
import MartletTestSupport
import Testing

/// A read followed by a write must not silently drop what the program did not look at.
@Suite(.realTime, .tags(.timers))
struct TransactLossTests {
  struct Job: Codable, Equatable {
    struct Step: Codable, Equatable { var name: String }
    var attempts: Int
    var steps: [Step] = []
  }

  let key = TypedKey<Job>("job")

  @Test(arguments: [
    #"{"attempts":1,"steps":[],"owner":"go"}"#,
    #"{"attempts":1,"steps":[{"name":"a","done":true}]}"#,
  ])
  func unknownFieldsAreDroppedOnlyAfterADelete(record: String) async throws {
    try await withMartlet { client in
      try await client.put("job", record)
      await expectFailure(.invalidArgument, .refused) {
        try await client.transact { store in
          _ = try await store.get(key)
          try store.put(key, Job(attempts: 2))
        }
      }
      #expect(try await client.get("job")?.text == record)
      try await client.transact { store in
        _ = try await store.get(key)
        store.delete(key)
        try store.put(key, Job(attempts: 2))
      }
      #expect(try await client.get(key) == Job(attempts: 2))
    }
  }

  @Test func aLeaseIsDroppedOnlyAfterADelete() async throws {
    try await withMartlet { client in
      let lease = try await client.leases.grant(ttl: .seconds(1000)).id
      try await client.put("job", #"{ "steps": [], "attempts": 1, "owner": null }"#, lease: lease)
      await expectFailure(.invalidArgument, .refused) {
        try await client.transact { store in
          _ = try await store.get(key)
          try store.put(key, Job(attempts: 2))
        }
      }
      try await client.transact { store in
        _ = try await store.get(key)
        try store.update(key, Job(attempts: 2))
      }
      #expect(try await client.get("job")?.leaseID == lease)
      try await client.transact { store in
        _ = try await store.get(key)
        store.delete(key)
        try store.put(key, Job(attempts: 3))
      }
      #expect(try await client.get("job")?.leaseID == nil)
    }
  }
}
