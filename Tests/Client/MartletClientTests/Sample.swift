import MartletClient

/// The program of the README, between `// begin` and `// end`; `SampleTests` runs it.
enum Sample {
  static func members(_ endpoints: [String], _ print: (String) -> Void) async throws {
    // begin
    let client = try Client(endpoints: endpoints)
    for member in try await client.cluster.members().members { print(member.name) }
    // end
  }

  static func main(
    _ endpoints: [String],
    _ print: @escaping @Sendable (String) -> Void
  ) async throws {
    // begin
    let client = try Client(endpoints: endpoints)

    // Keys and values.
    try await client.put("greeting", "hello")
    print(try await client.get("greeting")?.text ?? "nothing")

    // Watch a prefix. The watch resumes automatically after a reconnection.
    let watch = try await client.watch(.prefix("jobs/"))
    let watcher = Task {
      for try await event in watch {
        print("\(event.kind) \(event.keyValue.keyText) = \(event.keyValue.text)")
        if event.key == Array("jobs/done".utf8) { break }
      }
    }

    // A transaction.
    let claim = Transaction()
      .if(.isMissing("jobs/1"))
      .then(.put("jobs/1", "mine"))
      .else(.get("jobs/1"))
    print(try await client.commit(claim).succeeded ? "claimed" : "taken")

    // A lock. If it was lost in the meantime, its commit writes nothing and throws.
    try await client.withLock("locks/jobs", ttl: .seconds(10)) { lock in
      try await lock.commit(Transaction().then(.put("jobs/done", "yes")))
    }

    try await watcher.value
    await client.close()
    // end
  }
}
