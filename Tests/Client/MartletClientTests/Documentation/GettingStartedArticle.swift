import MartletClient
import Testing

/// The examples of `GettingStarted.md`, between `// begin` and `// end`.
enum GettingStartedArticle {
  static func run(_ endpoints: [String], _ print: Printer) async throws {
    // begin
    let client = try Client(endpoints: endpoints)
    // end

    // begin
    let config = TypedPrefix<String>("config/", coder: .text)
    let first = try await client.put(config["colour"], "blue")
    try await client.put(config["colour"], "green")

    let now = try await client.get(config["colour"])
    print(now ?? "none")

    let then = try await client.get(config["colour"], RangeOptions(revision: first.revision))
    print(then ?? "none")
    // end

    // begin
    struct Job: Codable, Equatable {
      var name: String
      var attempts: Int
    }

    let jobs = TypedPrefix<Job>("jobs/")
    try await client.put(jobs["7"], Job(name: "report", attempts: 0))
    let job = try await client.get(jobs["7"])
    // end

    #expect(job == Job(name: "report", attempts: 0))

    // begin
    let settings = try await client.list(config)
    if let invalid = settings.invalid.first { throw invalid.error }
    for setting in settings.entries {
      print(setting.name, "=", setting.value)
    }
    // end

    // begin
    let watch = try await client.watch(config, WatchOptions(startRevision: settings.revision + 1))
    try await client.put(config["colour"], "red")
    for try await case .put(let setting) in watch {
      print(setting.name, "is now", setting.value)
      break
    }
    // end

    // begin
    try await client.withLock("locks/nightly", ttl: .seconds(10)) { lock in
      let done = Transaction().then(.put("nightly/last", "today"))
      try await lock.commit(done)
    }
    // end

    #expect(try await client.get("nightly/last")?.text == "today")

    // begin
    await client.close()
    // end
  }
}
