import Foundation
import MartletClient
import MartletTestSupport
import MartletTesting
import Testing

/// The programs of `swift-services.md`, between `// begin` and `// end`.
@Suite(.realTime, .tags(.cluster, .timers))
struct ServiceGuideTests {
  @Test(arguments: ServerKind.available)
  func theProgramsRun(server: ServerKind) async throws {
    try await server.withClient { client in
      var lines: [String] = []
      for program in [typed, foreign, cache, services] {
        try await program(client) { lines.append($0) }
      }
      let expected = [
        "hello", "1 done", "new job 1", "1 is gone", "cannot decode 2",
        "7 until 2027-01-02T10:15:30Z", "5 uploads", "uploads is 5", "1 limit, 5 in total",
        "led by host-1", "10.0.0.7:80",
      ]
      #expect(lines == expected)
      #expect(
        try await client.count(.prefix("services/")) + client.count(.prefix("elections/")) == 0
      )
    }
  }

  func typed(_ client: Client, _ print: (String) -> Void) async throws {
    // begin
    struct Job: Codable {
      var command: String
      var due: Date
    }
    let jobs = TypedPrefix<Job>("jobs/")
    let doneCount = TypedKey<Int>("done")
    let banner = TypedKey<String>("banner", coder: .text)

    try await client.put(banner, "hello", ttl: .seconds(60))
    print(try await client.get(banner) ?? "none")

    let watch = try await client.watch(jobs)
    try await client.put(jobs["1"], Job(command: "report", due: .now))

    for job in try await client.entries(jobs) {
      let take = try Transaction()
        .if(.isUnchanged(job))
        .then(.delete(jobs[job.name]), .put(banner, job.value.command))
      guard try await client.commit(take).succeeded else { continue }
      try await client.transact { store in
        try store.put(doneCount, (await store.get(doneCount) ?? 0) + 1)
      }
    }
    print("\(try await client.get(doneCount) ?? 0) done")

    try await client.put("jobs/2", "not JSON")
    for try await change in watch.prefix(3) {
      switch change {
      case .put(let job): print("new job \(job.name)")
      case .delete(let name, _): print("\(name) is gone")
      case .invalid(let entry): print("cannot decode \(entry.name)")
      }
    }
    // end
  }

  func foreign(_ client: Client, _ print: (String) -> Void) async throws {
    // begin
    struct Session: Codable {
      var userID: Int
      var expires: Date
    }
    let coder = PortableJSONCoder(dates: .unixSeconds, keys: .snakeCase)
    let sessions = TypedPrefix<Session>("sessions/", coder: coder)

    try await client.put("sessions/a", #"{"user_id": 7, "expires": 1798884930}"#)
    for session in try await client.entries(sessions) {
      print("\(session.value.userID) until \(session.value.expires.formatted(.iso8601))")
    }
    // end
  }

  func cache(_ client: Client, _ print: (String) -> Void) async throws {
    // begin
    let limits = TypedPrefix<Int>("limits/")
    let cache = try await client.cache(limits)

    // Read your own write.
    let written = try await client.put(limits["uploads"], 5)
    try await cache.wait(for: written.revision)
    print("\(cache["uploads"] ?? 10) uploads")

    for try await case .put(let limit) in cache.changes {
      print("\(limit.name) is \(limit.value)")
      break
    }
    // end

    // begin
    // All values at one revision. Later changes do not affect this copy.
    let content = cache.content
    print("\(content.count) limit, \(content.values.reduce(0, +)) in total")
    for entry in content.invalid { print(entry.error.message) }
    // end
  }

  func services(_ client: Client, _ print: (String) -> Void) async throws {
    // begin
    let registration = client.registration(in: "services/web", address: "10.0.0.7:80")
    let candidacy = client.candidacy(for: "elections/web", value: "host-1") { leadership in
      while true {
        try await leadership.commit(Transaction().then(.delete(.prefix("expired/"))))
        try await Task.sleep(for: .seconds(60))
      }
    }

    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { try await registration.run() }
      group.addTask { try await candidacy.run() }

      // The leader is nil while there is none.
      for try await case let leader? in client.elections.leaders(of: "elections/web") {
        print("led by \(leader.text)")
        break
      }
      let instances = try await client.discover("services/web")
      for try await case .put(let instance) in instances.changes {
        print(instance.value.address)
        break
      }
      group.cancelAll()
    }
    // end
  }

  @Test func testing() async throws {
    // begin
    try await withTestServer { server in
      let limit = TypedKey<Int>("limit")
      let cache = try await server.client.cache(limit)

      await server.disconnect()
      try await server.admin.put(limit, 7)
      try await server.compact()
      try await waitUntil { !cache.status.isCurrent }

      server.reconnect()
      try await waitUntil { cache.value == 7 }
    }
    // end
  }
}
