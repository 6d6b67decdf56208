import MartletClient
import MartletFlags
import MartletKeyTools

/// `check datascale`.
enum DataScaleCheck {
  private static let loads: [String: (keys: Int, clients: Int)] = [
    "s": (10_000, 50), "m": (100_000, 200), "l": (1_000_000, 500), "xl": (3_000_000, 1000),
  ]
  private static let metric = "process_resident_memory_bytes"

  static func run(_ invocation: Invocation) async throws {
    let load = try CheckCommands.size(invocation.flags["load"])
    guard let (keys, clients) = loads[load] else { preconditionFailure("no load \(load)") }
    let prefix = invocation.flags["prefix"]
    let endpoint = try await invocation.endpointsForOneMember()[0]
    try await invocation.withConnection { connection in
      try await CheckCommands.checkEmpty(prefix, connection)
      let before = try await memory(of: endpoint, "before", connection)
      Streams.print(
        "Start data scale check for work load [\(keys) key-value pairs, \(PutLoad.valueBytes) bytes "
          + "per key-value, \(clients) concurrent clients]."
      )
      let (report, _) = try await PutLoad(tasks: clients, total: keys) { $0 < keys }.run(invocation)
      let after = try await memory(of: endpoint, "after", connection)
      try await CheckCommands.cleanUp(prefix, invocation, connection)
      if report.printErrors() { throw Failure(.error, nil) }
      let megabytes = CheckCommands.decimal(max(0, after - before) / 1_048_576, 2)
      Streams.print("PASS: Approximate system memory used : \(megabytes) MB.")
    }
  }

  private static func memory(
    of endpoint: String,
    _ when: String,
    _ connection: Connection
  ) async throws -> Double {
    let pages = MemberPages(as: connection.client)
    let page = try? await pages.read("/metrics", of: endpoint, timeout: .seconds(5))
    let lines = String(decoding: page ?? [], as: UTF8.self).split(separator: "\n")
    let value = lines.first { $0.hasPrefix(metric + " ") }.flatMap {
      Double($0.dropFirst(metric.count + 1))
    }
    guard let value, value > 0 else {
      throw Failure(.error, "FAIL: Could not read \(metric) \(when) the put operations.")
    }
    return value
  }
}
