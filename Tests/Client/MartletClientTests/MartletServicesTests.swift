import Foundation
import MartletClient
import MartletTestSupport
import MartletTesting
import Testing

/// The typed calls of the services that etcd lacks.
@Suite(.realTime, .tags(.cluster, .timers))
struct MartletServicesTests {
  @Test func historyInANamespace() async throws {
    try await withTestServer { server in
      let client = server.client
      let app = client.namespace("app/")
      let revision: Int64 = try await app.put("a", "1").header.revision
      let origin = try await app.history.origin(of: "a", at: revision)
      let found: Int64 = try await app.history.revision(at: origin?.time ?? .distantPast)
      #expect(found == revision)
      // More than one call can describe.
      let absent = Array(repeating: (key: "a".bytes, revision: revision), count: 10_000)
      let origins = try await client.history.origins(of: absent + [("app/a".bytes, revision)])
      let index: Int? = origins.firstIndex { $0 != nil }
      #expect(index == 10_000)
      _ = try await app.history.revision(at: app.history.earliestTime() ?? .distantPast)
      await expectFailure(.compacted) { _ = try await app.history.revision(at: .distantPast) }
    }
  }

  @Test func limits() async throws {
    try await withTestServer { server in
      let client = server.client
      try await client.limits.set(prefix: "a/", bytes: 1000, keys: 5)
      try await client.limits.set(prefix: "a/", bytes: .unlimited)
      try await client.put("a/1", "x")
      let limit = try await client.limits.list().prefixes.first
      let values: [Int64?] = [limit?.bytesMax, limit?.keysMax, limit?.keys]
      #expect(values == [nil, 5, 1])
      await expectFailure(.invalidArgument) { try await client.limits.set(prefix: "a/", keys: 0) }
      try await client.limits.set(prefix: "a/", keys: 1)
      expectEqual(await causes { _ = try await client.put("a/2", "x") }, ["other", "limit"])
      #expect(try await client.limits.remove(prefix: "a/"))
    }
  }

  @Test func similarErrorsAreDistinguished() async {
    let rows: [(ClientError.Code, String, [String])] = [
      (.other, "etcdserver: limit exceeded: 5 requests per second", ["other", "limit", "rate"]),
      (.noLeader, "etcdserver: no leader", ["noLeader"]),
      (.notLeader, "etcdserver: not leader", ["notLeader"]),
    ]
    for (code, message, expected) in rows {
      expectEqual(await causes { throw ClientError(code, message, outcome: .refused) }, expected)
    }
  }

  @Test func membersReportAndLoad() async throws {
    try await withTestServer { server in
      let client = server.client
      let own = try await client.cluster.report().members[0]
      #expect(own.status?.leader == own.details.member.id)
      let watch = try await client.watch("a/b/c")
      try await eventually {
        let top = try await client.load.top(by: .prefix(depth: 1), order: .watches)
        return top.sources.first?.name == "a/" && top.total.watches == 1
      }
      withExtendedLifetime(watch) {}
      try await client.cluster.addReadReplica(
        name: "r",
        peerURLs: ["http://127.0.0.1:\(freePort())"]
      )
      let replica = try await client.cluster.memberDetails().first { $0.isReadReplica }
      #expect(replica?.reservedName == "r")
    }
  }
}
