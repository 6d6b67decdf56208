import Foundation
import Logging
import MartletClient
import MartletServer

/// The programs of Sources/Guides/swift-client.md, between `// begin` and `// end`.
/// `GuideSamplesTests` runs them, and Tests/crosslang/test_guides.py compares them with the guide.
struct GuideSamples {
  let client: Client
  let print: @Sendable (String) -> Void

  static func connect() throws -> Client {
    // begin
    var configuration = ClientConfiguration(endpoints: [
      "https://10.0.0.1:2379", "https://10.0.0.2:2379", "https://10.0.0.3:2379",
    ])
    configuration.tls = ClientConfiguration.TLS(
      authoritiesFile: "certs/ca.crt",
      certificateFile: "certs/alice.crt",
      keyFile: "certs/alice.key"
    )
    configuration.credentials = ClientConfiguration.Credentials(
      username: "bob",
      password: "bobs-password"
    )
    configuration.deadline = .seconds(5)
    configuration.memberSyncInterval = .seconds(60)
    let client = try Client(configuration)
    // end
    return client
  }

  static func renewing(_ endpoints: [String], _ directory: String) throws -> Client {
    // begin
    var configuration = ClientConfiguration(endpoints: endpoints)
    configuration.tls = ClientConfiguration.TLS(
      authoritiesFile: "\(directory)/ca.pem",
      certificateFile: "\(directory)/app.pem",
      keyFile: "\(directory)/app-key.pem"
    )
    configuration.tls?.renewsCertificate = true
    let client = try Client(configuration)
    // end
    return client
  }

  static func embedded(_ temporaryDirectory: String) async throws {
    // begin
    var configuration = ServerConfiguration()
    configuration.dataDirectory = temporaryDirectory
    configuration.listenClientURLs = ["http://127.0.0.1:0"]
    configuration.listenPeerURLs = ["http://127.0.0.1:0"]
    let member = try await EmbeddedMember.start(configuration, logger: Logger(label: "member"))
    let client = try Client(endpoints: member.clientAddresses.map { "http://\($0)" })
    try await client.put("greeting", "hello")
    await client.close()
    await member.stop()
    // end
  }

  func keys() async throws {
    // begin
    let stock = TypedPrefix<Int>("shop/")
    try await client.put(stock["apples"], 12)
    try await client.put(stock["pears"], 3)
    print("\(try await client.get(stock["apples"]) ?? 0) apples")

    let shop = try await client.list(stock)
    for entry in shop.entries { print("\(entry.name) = \(entry.value)") }
    for entry in shop.invalid { print(entry.error.message) }

    // Read at an earlier revision.
    let before = RangeOptions(revision: shop.revision - 1)
    print("\(try await client.count(stock.range, before)) key")

    try await client.delete(stock.range)
    // end
  }

  func bytes() async throws {
    // begin
    try await client.put("picture", Data([0xff, 0xd8]))
    if let picture = try await client.get("picture") { print("\(Data(picture.value).count) bytes") }

    // The key expires after a minute, unless it is written again.
    try await client.put("session/7", "ann", ttl: .seconds(60))
    // end
  }

  func bulk() async throws {
    // begin
    let names = (0..<10_000).map { "bulk/\($0)" }
    try await withThrowingTaskGroup(of: Void.self) { group in
      for (index, start) in stride(from: 0, to: names.count, by: 128).enumerated() {
        if index >= 16 { try await group.next() }
        let part = names[start..<min(start + 128, names.count)]
        let puts = Transaction().then(part.map { .put($0, "") })
        group.addTask { _ = try await client.commit(puts) }
      }
      try await group.waitForAll()
    }
    print("\(try await client.count(.prefix("bulk/"))) keys")
    // end
  }

  func transactions() async throws {
    // begin
    // An explicit transaction: claim the job if it is free, otherwise read its owner.
    let claim = Transaction()
      .if(.isMissing("jobs/1"))
      .then(.put("jobs/1", "mine"))
      .else(.get("jobs/1"))
    print(try await client.commit(claim).succeeded ? "claimed" : "taken")

    // A closure, which is retried if another client changes a key that it has read.
    let count = TypedKey<Int>("count")
    try await client.transact { store in
      try store.put(count, (await store.get(count) ?? 0) + 1)
    }
    // end
  }

  func watch() async throws {
    // begin
    // Read the current state, then watch from the next revision so that no change is missed.
    let config = TypedPrefix<String>("config/", coder: .text)
    let present = try await client.list(config)
    let changes = try await client.watch(config, WatchOptions(startRevision: present.revision + 1))
    try await client.put(config["colour"], "blue")
    try await client.delete(config["colour"])

    for try await change in changes.prefix(2) {
      switch change {
      case .put(let entry): print("\(entry.name) is \(entry.value)")
      case .delete(let name, _): print("\(name) is gone")
      case .invalid(let entry): print("cannot decode \(entry.name)")
      }
    }
    // end
  }

  func leases() async throws {
    // begin
    // The key exists until the closure returns or the process dies.
    try await client.withLease(ttl: .seconds(10)) { lease in
      try await client.put("services/web", "10.0.0.7:80", lease: lease.id)
      print("serving")
    }
    print("\(try await client.count(.prefix("services/"))) services")
    // end
  }

  func locks() async throws {
    // begin
    try await client.withLock("locks/report", ttl: .seconds(10)) { lock in
      // Applied only while the lock is held, even if this process was paused past its TTL.
      try await lock.commit(Transaction().then(.put("report", "mine")))
      print("written")
    }

    try await client.withLeadership(of: "shop", value: "this machine", ttl: .seconds(10)) {
      leadership in
      print("leading, token \(leadership.fencingToken > 0 ? "present" : "missing")")
    }
    // end
  }

  func scheduler() async throws {
    // begin
    let waiting = TypedPrefix<String>("waiting/", coder: .text)
    let running = TypedPrefix<String>("running/", coder: .text)
    try await client.put(waiting["7"], "report")

    try await client.withLeadership(of: "scheduler", value: "host-1") { leader in
      // Starts the first job, unless ten are running.
      let started: String? = try await leader.transact { store in
        guard try await store.list(running).count < 10,
          let job = try await store.entries(waiting).first
        else { return nil }
        store.delete(waiting[job.name])
        try store.put(running[job.name], job.value)
        return job.name
      }
      print("started \(started ?? "nothing")")
    }
    // end
  }

  func versions() async throws {
    // begin
    try await client.put("mode", "fast")
    try await client.delete("mode")
    try await client.put("mode", "safe")

    for version in try await client.history.versions(of: "mode", limit: 10) {
      let time = version.origin?.time.formatted(.iso8601) ?? "unknown"
      let author = version.origin?.author ?? "unknown"
      print("\(version.keyValue?.text ?? "deleted") at \(time) by \(author)")
    }
    // end
  }

  func errors() async throws {
    // begin
    do throws(ClientError) {
      try await client.update("no such key", "value")
    } catch {
      switch error.outcome {
      case .notDone: print("had no effect, try again")
      case .refused: print("refused: \(error.code)")
      case .unknown: print("may have happened: read before writing again")
      }
    }
    // end
  }

  func namespaces() async throws {
    // begin
    let app = client.namespace("app/")
    try await app.put("colour", "red")
    print(try await client.get("app/colour")?.text ?? "nothing")
    // end
  }
}
