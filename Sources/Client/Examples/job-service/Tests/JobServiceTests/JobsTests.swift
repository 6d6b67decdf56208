import Configuration
import MartletClient
import MartletTesting
import Testing

@testable import JobService

@Suite(.timeLimit(.minutes(2)))
struct JobsTests {
  @Test func usesTheLatestGreeting() async throws {
    try await withLeader { server, jobs in
      try await server.admin.put("config/greeting", "Welcome")
      try await waitUntil { jobs.greeting == "Welcome" }
      try await jobs.submit("1", name: "Ann")
      try await server.expectDoneOnce("1", result: "Welcome, Ann")
    }
  }

  @Test func ignoresAFinishedJob() async throws {
    try await withLeader { server, jobs in
      for name in ["Ann", "Bob"] {
        try await jobs.submit("1", name: name)
        try await server.expectDoneOnce("1", result: "Hello, Ann")
      }
    }
  }

  @Test(arguments: [false, true])
  func continuesAfterALostLease(byPrefix: Bool) async throws {
    try await withLeader { server, jobs in
      if byPrefix {
        try await server.expireLeases(prefix: "leader")
      } else {
        let candidates = try await server.admin.range(.prefix("leader/")).keyValues
        try await server.expire(try #require(candidates.first?.leaseID))
      }
      try await jobs.submit("1", name: "Ann")
      try await server.expectDoneOnce("1", result: "Hello, Ann")
    }
  }

  @Test func findsAJobFromACompactedOutage() async throws {
    try await withLeader { server, jobs in
      await server.disconnect()
      try await server.admin.put(jobs.pending["1"], "Ann")
      try await server.admin.put("unrelated", "")
      try await server.compact()
      server.reconnect()
      try await server.expectDoneOnce("1", result: "Hello, Ann")
    }
  }

  @Test(arguments: [false, true])
  func submissionWithAnUnknownOutcomeCanBeRetried(isApplied: Bool) async throws {
    try await withLeader { server, jobs in
      server.makeNextWriteUnknown(isApplied: isApplied)
      let error = await #expect(throws: ClientError.self) {
        try await jobs.submit("1", name: "Ann")
      }
      #expect(error?.outcome == .unknown)
      try await jobs.submit("1", name: "Bob")
      try await server.expectDoneOnce("1", result: isApplied ? "Hello, Ann" : "Hello, Bob")
    }
  }

  @Test(arguments: [false, true])
  func resultWithAnUnknownOutcomeIsWrittenOnce(isApplied: Bool) async throws {
    try await withLeader { server, jobs in
      server.makeNextWriteUnknown(isApplied: isApplied)
      try await server.admin.put(jobs.pending["1"], "Ann")
      try await server.admin.put(jobs.pending["2"], "Bob")
      try await server.expectDoneOnce("2", result: "Hello, Bob")
      try await server.expectDoneOnce("1", result: "Hello, Ann")
    }
  }

  /// Calls `body` when a leader has finished a first job.
  private func withLeader(_ body: (TestServer, Jobs) async throws -> Void) async throws {
    try await withTestServer { server in
      let provider = try await MartletProvider(server.client, prefix: "config/")
      let jobs = Jobs(store: server.client, config: ConfigReader(provider: provider))
      let candidacy = jobs.store.candidacy(for: "leader", value: "test") {
        try await jobs.work(as: $0)
      }
      try await withThrowingDiscardingTaskGroup { group in
        group.addTask { try await candidacy.run() }
        try await jobs.submit("0", name: "World")
        try await server.expectDoneOnce("0", result: "Hello, World")
        try await body(server, jobs)
        group.cancelAll()
      }
    }
  }
}

extension TestServer {
  fileprivate func expectDoneOnce(_ id: String, result: String) async throws {
    try await waitUntil { try await admin.count(.prefix("pending/")) == 0 }
    let stored = try await admin.get("results/\(id)")
    #expect(stored?.text == result)
    #expect(stored?.version == 1)
  }
}
