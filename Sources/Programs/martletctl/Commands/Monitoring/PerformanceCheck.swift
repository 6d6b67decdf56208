import MartletFlags

/// `check perf`.
enum PerformanceCheck {
  private static let loads: [String: (limit: Int, clients: Int)] = [
    "s": (150, 50), "m": (1000, 200), "l": (8000, 500), "xl": (15000, 1000),
  ]
  private static let seconds = 60
  /// The limits for passing: the lowest share of the wanted throughput, the longest time of a request,
  /// and the highest standard deviation of the times.
  private static let throughputMin = 0.9
  private static let slowestSecondsMax = 0.5
  private static let deviationSecondsMax = 0.1

  static func run(_ invocation: Invocation) async throws {
    let load = try CheckCommands.size(invocation.flags["load"])
    guard let (limit, clients) = loads[load] else { preconditionFailure("no load \(load)") }
    let prefix = invocation.flags["prefix"]
    try await invocation.withConnection { connection in
      try await CheckCommands.checkEmpty(prefix, connection)
      let clock = ContinuousClock()
      let start = clock.now
      let puts = PutLoad(tasks: clients, total: limit * seconds) { number in
        let due = Duration.seconds(Double(number) / Double(limit))
        guard due < .seconds(seconds), clock.now < start + .seconds(seconds) else { return false }
        try await clock.sleep(until: start + due)
        return true
      }
      let (report, end) = try await puts.run(invocation)
      let elapsed = start.duration(to: end) / .seconds(1)
      try await CheckCommands.cleanUp(prefix, invocation, connection)
      try judge(report, perSecond: Double(report.count) / elapsed, limit: limit)
    }
  }

  /// Prints the verdict. Throws when the check has failed.
  static func judge(_ report: LoadReport, perSecond: Double, limit: Int) throws {
    var isGood = !report.printErrors()
    if perSecond / Double(limit) <= throughputMin {
      Streams.print("FAIL: Throughput too low: \(Int(perSecond) + 1) writes/s")
      isGood = false
    } else {
      Streams.print("PASS: Throughput is \(Int(perSecond) + 1) writes/s")
    }
    let slowest = CheckCommands.decimal(report.slowest, 6)
    if report.slowest > slowestSecondsMax {
      Streams.print("Slowest request took too long: \(slowest)s")
      isGood = false
    } else {
      Streams.print("PASS: Slowest request took \(slowest)s")
    }
    let deviation = CheckCommands.decimal(report.standardDeviation, 6)
    if report.standardDeviation > deviationSecondsMax {
      Streams.print("Stddev too high: \(deviation)s")
      isGood = false
    } else {
      Streams.print("PASS: Stddev is \(deviation)s")
    }
    Streams.print(isGood ? "PASS" : "FAIL")
    if !isGood { throw Failure(.error, nil) }
  }
}
