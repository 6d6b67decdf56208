import ArgumentParser
import Histogram
import MartletClient
import NIOCore
import Synchronization

extension MartletBench {
  /// Uses the client library as a program would: each client is a task that awaits its calls.
  struct Library: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Put or get keys through the client library, MartletClient.",
      discussion: """
        Each client is a task that makes one call at a time. All tasks share one Client, which has \
        one connection per endpoint. The results are comparable to those of put and range with \
        one connection.
        """
    )

    enum Operation: String, ExpressibleByArgument, CaseIterable {
      case put, get
    }

    @Argument(help: "Operation to benchmark.")
    var operation: Operation

    @Option(help: "Comma-separated endpoints (host:port), used round-robin for calls.")
    var endpoints = "127.0.0.1:2379"

    @Option(help: "Number of concurrent calls.")
    var clients = 1

    @Option(help: "Total number of calls.")
    var total = 10_000

    @Flag(help: "Print the report as one line of JSON.")
    var json = false

    @OptionGroup var keys: KeyOptions

    mutating func validate() throws {
      guard clients >= 1, total >= 1 else {
        throw ValidationError("--clients and --total must be at least 1")
      }
      _ = try LoadOptions.addresses(endpoints)
    }

    func run() async throws {
      let client = try Client(endpoints: endpoints.split(separator: ",").map(String.init))
      // This connects the client before the time is taken, as in the other loads, and makes a key that
      // `get` can find.
      var chooser = KeyChooser(keys, loop: 0, loopCount: 1)
      let value = PutWorkload.value(keys)
      try await client.kv.put(chooser.nextKey(), value)
      let started = Atomic<Int>(0)
      let claim: @Sendable () -> Bool = { started.add(1, ordering: .relaxed).oldValue < total }
      let start = NIODeadline.now()
      var result = await withTaskGroup(of: LoadResult.self) { group in
        for number in 0..<clients {
          let chooser = KeyChooser(keys, loop: number, loopCount: clients)
          group.addTask { await call(client.kv, chooser, value, while: claim) }
        }
        var sum = LoadResult()
        for await result in group { sum.add(result) }
        return sum
      }
      result.seconds = Double((NIODeadline.now() - start).nanoseconds) / 1e9
      await client.close()
      print(json ? result.json : result.text)
      if result.failures > 0 { throw ExitCode(1) }
    }

    /// Makes one call after another while `claimCall` returns true.
    private func call(
      _ kv: KV,
      _ chooser: KeyChooser,
      _ value: [UInt8],
      while claimCall: () -> Bool
    ) async -> LoadResult {
      var chooser = chooser
      var result = LoadResult()
      while claimCall() {
        let start = NIODeadline.now()
        do throws(ClientError) {
          let key = chooser.nextKey()
          switch operation {
          case .put: try await kv.put(key, value)
          case .get: _ = try await kv.get(key)
          }
          let nanoseconds = (NIODeadline.now() - start).nanoseconds
          result.latencies.record(UInt64(max(nanoseconds / 1000, 1)))
        } catch {
          result.failures += 1
          result.note("\(error)")
        }
      }
      return result
    }
  }
}
