import Histogram
import MartletJSON
import NIOCore

/// The results of a load.
struct LoadResult: Sendable {
  /// The latencies of successful calls, in microseconds.
  var latencies = Histogram<UInt64>(numberOfSignificantValueDigits: .three)
  /// Empty unless it was requested.
  var trace = LatencyTrace()
  var failures = 0
  var seconds = 0.0
  /// The successful operations that have no latency, such as watch events.
  var untimed = 0
  /// The CPU time of the whole process during the load; nil if it was not measured.
  var cpuSeconds: Double?
  /// The number of failures by error text. Only the first `kindsMax` different texts are counted.
  private(set) var failureKinds: [String: Int] = [:]

  private static let kindsMax = 16

  mutating func note(_ kind: String, count: Int = 1) {
    guard failureKinds[kind] != nil || failureKinds.count < Self.kindsMax else { return }
    failureKinds[kind, default: 0] += count
  }

  mutating func add(_ other: LoadResult) {
    latencies.add(other.latencies)
    trace.add(other.trace)
    failures += other.failures
    untimed += other.untimed
    seconds = max(seconds, other.seconds)
    failureKinds.merge(other.failureKinds, uniquingKeysWith: +)
  }

  /// Waits for the results of all event loops and adds them up.
  static func sum(_ futures: [EventLoopFuture<LoadResult>]) async throws -> LoadResult {
    var sum = LoadResult()
    for future in futures { sum.add(try await future.get()) }
    return sum
  }

  var succeeded: Int { Int(latencies.totalCount) + untimed }
  private var cpuMicroseconds: Double? { cpuSeconds.map { $0 * 1e6 / Double(max(succeeded, 1)) } }
  var rate: Double { seconds > 0 ? Double(succeeded) / seconds : 0 }

  private static let percentiles: [(name: String, value: Double)] = [
    ("p50", 50), ("p90", 90), ("p99", 99), ("p999", 99.9), ("p9999", 99.99),
  ]

  /// The report as one line of JSON.
  var json: String {
    var fields: [JSONValue.Field] = [
      ("succeeded", .integer(succeeded)), ("failed", .integer(failures)),
      ("seconds", .rounded(seconds)),
      ("rate", .rounded(rate)), ("latencyMilliseconds", Self.json(latencies)),
    ]
    if let cpuMicroseconds { fields.append(("cpuMicroseconds", .rounded(cpuMicroseconds))) }
    return JSONValue.object(fields).text()
  }

  /// Formats a histogram of microseconds as a JSON object with milliseconds.
  static func json(_ latencies: Histogram<UInt64>) -> JSONValue {
    var values = [("mean", latencies.mean)]
    values += percentiles.map { ($0.name, Double(latencies.valueAtPercentile($0.value))) }
    values.append(("max", Double(latencies.max)))
    return .object(values.map { ($0, .rounded($1 / 1000)) })
  }

  /// The report in readable form.
  var text: String {
    var lines = [
      "\(succeeded) calls in \(Self.format(seconds)) s: \(Self.format(rate)) a second"
    ]
    if let cpuMicroseconds { lines.append("CPU: \(Self.format(cpuMicroseconds)) µs each") }
    if untimed == 0 { lines += ["latency:"] + Self.lines(latencies) }
    for (kind, count) in failureKinds.sorted(by: { $0.key < $1.key }) {
      lines.append("failed \(count) times: \(kind)")
    }
    return lines.joined(separator: "\n")
  }

  /// Formats a histogram of microseconds as readable lines with milliseconds.
  static func lines(_ latencies: Histogram<UInt64>) -> [String] {
    var lines = ["  mean: \(format(latencies.mean / 1000)) ms"]
    for percentile in percentiles {
      let value = Double(latencies.valueAtPercentile(percentile.value)) / 1000
      lines.append("  \(percentile.value) %: \(format(value)) ms")
    }
    lines.append("  slowest: \(format(Double(latencies.max) / 1000)) ms")
    return lines
  }

  /// Formats a number with at most three decimals.
  static func format(_ value: Double) -> String {
    guard value.isFinite else { return "0" }
    return String((value * 1000).rounded() / 1000)
  }
}

extension JSONValue {
  static func rounded(_ value: Double) -> JSONValue { .number(LoadResult.format(value)) }
}
