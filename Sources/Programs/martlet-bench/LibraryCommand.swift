import ArgumentParser
import MartletClient

extension MartletBench {
  /// Uses the client library as a program would: each client is a task that awaits its calls.
  struct Library: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Put, get, watch or lock through the client library, MartletClient.",
      discussion: """
        Each client is a task that makes one call at a time. All tasks share one Client, which has \
        one connection per endpoint. The results are comparable to those of put and range with \
        one connection.

        With watch, each client watches one key, which 16 more tasks put, and each received event \
        counts as a call. With lock, the clients contend for one lock, each on a lease of its own. \
        With with-lock, they grant and revoke a lease each time.
        """
    )

    enum Operation: String, ExpressibleByArgument, CaseIterable {
      case put, get, watch, lock
      case withLock = "with-lock"
    }

    @Argument(help: "Operation to benchmark.")
    var operation: Operation

    @Option(help: "Comma-separated endpoints (host:port), used round-robin for calls.")
    var endpoints = "127.0.0.1:2379"

    @Option(help: "Number of concurrent calls.")
    var clients = 1

    @Option(help: "Total number of calls.")
    var total = 10_000

    @Flag(help: "Keep waiting for a member that stalls, instead of failing its writes in flight.")
    var patient: Bool = false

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
      var configuration = ClientConfiguration(
        endpoints: endpoints.split(separator: ",").map(String.init)
      )
      if patient { configuration.stallTimeout = nil }
      let client = try Client(configuration)
      let result = try await LibraryLoad(client, self).run()
      await client.close()
      print(json ? result.json : result.text)
      if result.failures > 0 { throw ExitCode(1) }
    }
  }
}
