import ArgumentParser
import DequeModule
import MartletBase
import MartletClient
import MartletProto

extension MartletBench {
  struct Update: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Update existing keys as a Kubernetes API server does, and watch them.",
      discussion: """
        The keys with the prefix are listed first. Then they are rewritten in turn with their own \
        values and leases, each in a transaction that compares the key's revision. One watch receives every \
        update with the previous value. No other client should change these keys.
        """
    )

    @Option(help: "Prefix of the keys, of which there must be more than clients.")
    var prefix: String

    @Option(
      help: """
        File that receives two 32-bit integers for each update: its end in milliseconds of the \
        monotonic clock, and its latency in microseconds.
        """
    )
    var trace: String?

    @OptionGroup var load: LoadOptions

    func run() async throws {
      var configuration = ClientConfiguration(
        endpoints: load.endpoints.split(separator: ",").map(String.init)
      )
      configuration.tls = load.tls.library(endpoints: load.endpoints)
      let client = try Client(configuration)
      var pairs: [KeyValue] = []
      for try await page in client.kv.pages(.prefix(prefix)) { pairs += page.keyValues }
      guard pairs.count >= load.clients + load.threads else {
        throw LoadError(
          description: "\(pairs.count) keys with the prefix are too few for the clients"
        )
      }
      let watch = try await client.watch(.prefix(prefix), WatchOptions(includesPrevious: true))
      let watching = Task { [count = load.total] in try await Self.receive(count, from: watch) }
      defer { watching.cancel() }
      let result = try await MartletBench.measure(load, isTraced: trace != nil) { loop, loopCount in
        UpdateWorkload(
          stride(from: loop, to: pairs.count, by: loopCount).map { pairs[$0] },
          clients: load.clients
        )
      }
      if result.failures == 0 { try await watching.value }
      await client.close()
      try MartletBench.report(result, load)
      if let trace { try result.trace.write(to: trace) }
    }

    /// Returns after `count` events.
    private static func receive(_ count: Int, from watch: MartletClient.Watch) async throws {
      var received = 0
      for try await batch in watch.batches {
        for event in batch.events where event.previous?.value != event.keyValue.value {
          let problem: String =
            event.previous == nil
            ? "has no previous value; the watch may have fallen behind a compaction"
            : "has a wrong previous value"
          throw LoadError(description: "an event of \(event.keyValue.keyText) \(problem)")
        }
        received += batch.events.count
        if received >= count { return }
      }
    }
  }
}

/// Guarded updates of known keys. Each key has at most one in flight.
struct UpdateWorkload: Workload {
  let paths = [Path.txn]
  private var pairs: [KeyValue]
  /// Positions in `pairs`: of the keys whose turn is to come, and by client.
  private var waiting: Deque<Int>
  private var inFlight: [Int?]

  init(_ pairs: [KeyValue], clients: Int) {
    self.pairs = pairs
    waiting = Deque(pairs.indices)
    inFlight = Array(repeating: nil, count: clients)
  }

  /// Writes a TxnRequest without building its messages, to keep the load generator's own work small.
  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    // After a failed call or comparison, the client still has its key.
    let position = inFlight[client] ?? waiting.removeFirst()
    inFlight[client] = position
    pairs[position].key.withUnsafeBytes { key in
      var start = message.count
      message.append(field: 2, varint: Int64(Etcdserverpb.Compare.CompareTarget.mod.rawValue))
      message.append(field: 3, content: key)
      message.append(field: 6, varint: pairs[position].modRevision)
      message.closeField(1, since: start)

      start = message.count
      message.append(field: 1, content: key)
      pairs[position].value.withUnsafeBytes { message.append(field: 2, content: $0) }
      message.append(field: 3, varint: pairs[position].leaseID?.rawValue ?? 0)
      message.closeField(2, since: start)
      message.closeField(2, since: start)

      start = message.count
      message.append(field: 1, content: key)
      message.closeField(1, since: start)
      message.closeField(3, since: start)
    }
    return 0
  }

  /// A failed comparison is repeated with the key's current revision.
  mutating func received(client: Int, _ message: UnsafeRawBufferPointer) -> Bool {
    guard let position = inFlight[client],
      let response = try? Etcdserverpb.TxnResponse(decoding: message)
    else { return false }
    guard response.succeeded else {
      guard case .responseRange(let range)? = response.responses.first?.response else {
        return false
      }
      pairs[position].modRevision = range.kvs.first?.modRevision ?? 0
      return false
    }
    pairs[position].modRevision = response.header?.revision ?? 0
    inFlight[client] = nil
    waiting.append(position)
    return true
  }
}
