import ArgumentParser
import MartletClient

extension MartletBench {
  /// The Swift client's cases in `Tests/compare/sizes.py`, which measures the whole process.
  struct LibraryCall: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make one call of the client library on all keys of a prefix.",
      discussion: """
        Prints the number of keys, events or bytes that the call has handled. Use it to measure how \
        the time and the memory of a call grow with the data.

        transact, watches and expiring-puts overwrite the keys. versions treats the prefix as one \
        key, and snapshot ignores it.
        """
    )

    enum Call: String, ExpressibleByArgument, CaseIterable {
      case get, pages, stream, list, cache, follow, transact, history, watches, leases, versions
      case snapshot
      case typedCache = "typed-cache"
      case expiringPuts = "expiring-puts"
    }

    @Argument(help: "Call to make.")
    var call: Call

    @Argument(help: "Prefix of the keys.")
    var prefix: String

    @Option(help: "Comma-separated endpoints (host:port).")
    var endpoints: String = "127.0.0.1:2379"

    private static let ttl: Duration = .seconds(600)

    private var range: KeyRange { .prefix(prefix) }
    private var texts: TypedPrefix<String> { TypedPrefix(prefix, coder: .text) }

    mutating func validate() throws {
      _ = try LoadOptions.addresses(endpoints)
    }

    func run() async throws {
      let client = try Client(
        ClientConfiguration(endpoints: endpoints.split(separator: ",").map(String.init))
      )
      print(try await perform(with: client))
      await client.close()
    }

    private func perform(with client: Client) async throws -> Int {
      switch call {
      case .get: try await client.kv.get(prefix: prefix).count
      case .pages: try await client.kv.pages(range).reduce(0) { $0 + $1.keyValues.count }
      case .stream: try await client.kv.stream(range).reduce(0) { count, _ in count + 1 }
      case .list: try await client.list(texts).count
      case .cache: try await client.cache(range).content.count
      case .typedCache: try await client.cache(texts).content.count
      case .follow: try await client.follow(range).batches.first { _ in true }?.changes.count ?? 0
      case .transact: try await updateFirstKey(client)
      case .history: try await countEvents(client)
      case .watches: try await watchEachKey(client)
      case .leases: try await forEachKey(client) { _ in try await holdLease(client) }
      case .expiringPuts:
        try await forEachKey(client) { try await client.kv.put($0, "new", ttl: Self.ttl) }
      case .versions: try await client.history.versions(of: prefix, limit: .max).count
      case .snapshot: try await client.maintenance.snapshot().reduce(0) { $0 + $1.bytes.count }
      }
    }

    private func updateFirstKey(_ client: Client) async throws -> Int {
      try await client.transact { store in
        let pairs: [KeyValue] = try await store.get(prefix: prefix)
        if let first = pairs.first { store.put(first.key, "new") }
        return pairs.count
      }
    }

    /// Watches from the first revision until the newest change of an existing key.
    private func countEvents(_ client: Client) async throws -> Int {
      var last: Int64 = 0
      for try await pair in client.kv.stream(range, RangeOptions(keysOnly: true)) {
        last = max(last, pair.modRevision)
      }
      guard last > 0 else { return 0 }
      var count: Int = 0
      for try await batch in try await client.watch(range, WatchOptions(startRevision: 1)).batches {
        count += batch.events.count
        if batch.revision >= last { break }
      }
      return count
    }

    private func watchEachKey(_ client: Client) async throws -> Int {
      try await forEachKey(client) { key in
        let watch = try await client.watch(key)
        try await client.kv.put(key, "new")
        for try await _ in watch { break }
      }
    }

    private func holdLease(_ client: Client) async throws {
      try await client.withLease(ttl: Self.ttl) { _ = try await client.leases.keepAlive($0.id) }
    }

    /// Runs one task for each key, all at once, and returns their number.
    private func forEachKey(
      _ client: Client,
      _ body: @escaping @Sendable ([UInt8]) async throws -> Void
    ) async throws -> Int {
      let pairs: [KeyValue] = try await client.kv.get(prefix: prefix, RangeOptions(keysOnly: true))
      try await withThrowingDiscardingTaskGroup { group in
        for pair in pairs { group.addTask { try await body(pair.key) } }
      }
      return pairs.count
    }
  }
}
