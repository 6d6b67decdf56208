import ArgumentParser
import MartletRPC

/// The options that the watch loads have.
struct WatchLoadOptions: ParsableArguments {
  @Option(help: "Comma-separated endpoints (host:port), used round-robin for connections.")
  var endpoints = "127.0.0.1:2379"

  @Option(name: [.long, .customLong("conns")], help: "Number of connections for watches.")
  var connections = 1

  @Option(help: "Number of watch streams across all connections.")
  var streams = 1

  @Option(name: [.long, .customLong("watch-per-stream")], help: "Number of watches per stream.")
  var watchersPerStream = 1

  @Option(help: "Number of additional streams that are never read, each on its own connection.")
  var slowStreams = 0

  @Option(
    name: [.long, .customLong("watched-key-total")],
    help: "Number of distinct keys to watch and put, assigned to watches round-robin."
  )
  var watchedKeys = 1

  @Flag(help: "Request the previous key-value pair with each event.")
  var prevKv = false

  @Option(help: "Key size in bytes.")
  var keySize = 16

  @Option(help: "Value size in bytes; the first 8 bytes hold a timestamp.")
  var valSize = 64

  @Option(
    name: [.long, .customLong("put-total")],
    help: "Total number of puts to the watched keys."
  )
  var total = 1_000

  @Option(
    name: [.long, .customLong("put-rate")],
    help: "Fixed rate in puts per second; 0 starts each put when the previous one ends."
  )
  var rate = 0

  @Option(name: .customLong("put-clients"), help: "Number of concurrent puts.")
  var clients = 1

  @Option(help: "Number of threads that receive events; puts use one additional thread.")
  var threads = 1

  @Option(help: "Stop after this many seconds without an event.")
  var idleSeconds = 30

  @Flag(
    help: """
      Create the watches, print a line, and keep them open until standard input ends. No puts.
      """
  )
  var hold = false

  @Flag(help: "Print the report as one line of JSON.")
  var json = false

  mutating func validate() throws {
    for (name, value) in [
      ("connections", connections), ("streams", streams), ("watched-keys", watchedKeys),
      ("watchers-per-stream", watchersPerStream), ("total", total), ("put-clients", clients),
      ("threads", threads), ("idle-seconds", idleSeconds),
    ] where value < 1 {
      throw ValidationError("--\(name) must be at least 1, but is \(value)")
    }
    guard connections <= streams, threads <= connections else {
      throw ValidationError("the options must satisfy --threads <= --connections <= --streams")
    }
    guard slowStreams >= 0, rate >= 0 else {
      throw ValidationError("--slow-streams and --rate must not be negative")
    }
    guard (1...64 << 10).contains(keySize),
      (TimedPutWorkload.stampBytes...1 << 20).contains(valSize)
    else {
      throw ValidationError("--key-size must be from 1 to 65536, --val-size from 8 to 1048576")
    }
    _ = try addresses()
  }

  func addresses() throws -> [RPCAddress] { try LoadOptions.addresses(endpoints) }

  /// The options for the keys of the puts. They are sequential, so that each watched key gets its share
  /// of the puts.
  var keys: KeyOptions {
    var keys = KeyOptions()
    keys.keySize = keySize
    keys.valSize = valSize
    keys.keySpaceSize = watchedKeys
    keys.sequentialKeys = true
    keys.seed = 1
    return keys
  }
}
