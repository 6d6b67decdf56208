import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `check ...`: loads that test whether a cluster is fast enough.
enum CheckCommands {
  private static func flags(_ prefix: String) -> [Flag] {
    [
      Flag("auto-compact", .bool, "", "Compact the history after the test"),
      Flag("auto-defrag", .bool, "", "Defragment the members after the test"),
      Flag(
        "load",
        .string,
        "s",
        "Size of the workload: s(mall), m(edium), l(arge) or xl(arge)",
        values: .words(["s", "m", "l", "xl"])
      ),
      Flag("prefix", .string, prefix, "Prefix of the keys that the test writes"),
    ]
  }

  static let all = [
    Command(
      path: ["check", "perf"],
      usage: "[options]",
      summary: "Measure throughput and latency under a one-minute write load",
      flags: flags("/etcdctl-check-perf/"),
      run: PerformanceCheck.run
    ),
    Command(
      path: ["check", "datascale"],
      usage: "[options]",
      summary: "Measure memory use under a write load",
      flags: flags("/etcdctl-check-datascale/"),
      run: DataScaleCheck.run
    ),
  ]

  /// The short name of a load, which may be given by its short or its long name.
  static func size(_ text: String) throws -> String {
    switch text {
    case "s", "small": return "s"
    case "m", "medium": return "m"
    case "l", "large": return "l"
    case "xl", "xLarge": return "xl"
    default: throw Failure(.badFeature, "unknown load option \(text)")
    }
  }

  static func checkEmpty(_ prefix: String, _ connection: Connection) async throws {
    var request = Etcdserverpb.RangeRequest(
      key: RawText.bytes(prefix),
      rangeEnd: RangeEnd.ofPrefix(RawText.bytes(prefix))
    )
    request.limit = 1
    guard try await connection.range(request).kvs.isEmpty else {
      throw Failure(
        .invalidInput,
        "prefix \(GoText.quoted(prefix)) has keys. "
          + "Delete with `martletctl del --prefix \(ShellText.argument(prefix, or: "PREFIX"))` first."
      )
    }
  }

  /// Deletes the keys of the load. Then compacts and defragments if the flags ask for it.
  static func cleanUp(
    _ prefix: String,
    _ invocation: Invocation,
    _ connection: Connection
  ) async throws {
    let key = RawText.bytes(prefix)
    let request = Etcdserverpb.DeleteRangeRequest(key: key, rangeEnd: RangeEnd.ofPrefix(key))
    let response = try await connection.call(API.deleteRange, request)
    if invocation.flags.bool("auto-compact") {
      let revision = response.header?.revision ?? 0
      Streams.print("Compacting with revision \(revision)")
      try await connection.call(API.compact, .init(revision: revision))
      Streams.print("Compacted with revision \(revision)")
    }
    if invocation.flags.bool("auto-defrag") {
      for endpoint in try await invocation.endpoints() {
        Streams.print("Defragmenting \(GoText.quoted(endpoint))")
        try await connection.call(API.defragment, at: endpoint)
        Streams.print("Defragmented \(GoText.quoted(endpoint))")
      }
    }
  }

  /// Formats a number with this many decimals.
  static func decimal(_ value: Double, _ digits: Int) -> String {
    var scale = 1.0
    for _ in 0..<digits { scale *= 10 }
    let scaled = Int64((value * scale).rounded())
    let fraction = String(scaled % Int64(scale))
    let zeros = String(repeating: "0", count: max(0, digits - fraction.count))
    return "\(scaled / Int64(scale)).\(zeros)\(fraction)"
  }
}
