import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletTerminal

/// The results of many calls.
struct LoadReport: Sendable {
  var count = 0
  /// The longest time and the sum of all times, in seconds, and the sum of their squares.
  var slowest = 0.0
  var sum = 0.0
  var sumOfSquares = 0.0
  var errors: [String: Int] = [:]

  mutating func add(_ duration: Duration) {
    let seconds = duration / .seconds(1)
    count += 1
    slowest = max(slowest, seconds)
    sum += seconds
    sumOfSquares += seconds * seconds
  }

  mutating func add(_ error: ClientError) { errors[error.goText, default: 0] += 1 }

  mutating func merge(_ other: LoadReport) {
    count += other.count
    slowest = max(slowest, other.slowest)
    sum += other.sum
    sumOfSquares += other.sumOfSquares
    errors.merge(other.errors) { $0 + $1 }
  }

  var standardDeviation: Double {
    guard count > 0 else { return 0 }
    let mean = sum / Double(count)
    return max(0, sumOfSquares / Double(count) - mean * mean).squareRoot()
  }

  /// Prints the errors as etcdctl does. Returns whether there were any.
  func printErrors() -> Bool {
    if !errors.isEmpty { Streams.print("FAIL: too many errors") }
    for (text, count) in errors.sorted(by: { $0.key < $1.key }) {
      Streams.print("FAIL: ERROR(\(text)) -> \(count)")
    }
    return !errors.isEmpty
  }
}

/// Concurrent tasks that write random keys below `--prefix`.
struct PutLoad: Sendable {
  let tasks: Int
  /// The expected number of puts, for the progress bar.
  let total: Int
  /// Waits until the put with this number is due. Returns false when the load is over.
  let admit: @Sendable (Int) async throws -> Bool

  static let valueBytes = 1024
  private static let keyBytes = 256
  /// When there are more tasks than this, they share connections.
  private static let connectionsMax = 50

  /// Returns the results, and the time when the last put ended.
  func run(_ invocation: Invocation) async throws -> (LoadReport, end: ContinuousClock.Instant) {
    let endpoints = try await invocation.endpoints()
    var connections: [Connection] = []
    for _ in 0..<min(tasks, Self.connectionsMax) {
      connections.append(try await invocation.connect(to: endpoints))
    }
    let prefix = RawText.bytes(invocation.flags["prefix"])
    let counter = Counter()
    let assigned = (0..<tasks).map { connections[$0 % connections.count] }
    let reports = try await ProgressBar.follow(
      "writing",
      in: .items,
      of: UInt64(total),
      isWanted: invocation.showsProgress,
      done: { UInt64(counter.count) },
      {
        try await Concurrency.map(assigned, atOnce: tasks) { try await write(prefix, $0, counter) }
      }
    )
    let end = ContinuousClock().now
    for connection in connections { await connection.client.close() }
    return (reports.reduce(into: LoadReport()) { $0.merge($1) }, end)
  }

  private func write(
    _ prefix: [UInt8],
    _ connection: Connection,
    _ counter: Counter
  ) async throws -> LoadReport {
    var report = LoadReport()
    let value = [UInt8](repeating: 0, count: Self.valueBytes)
    while try await admit(counter.add(1)) {
      let key = prefix + (0..<Self.keyBytes).map { _ in UInt8.random(in: .min ... .max) }
      let start = ContinuousClock().now
      do throws(ClientError) {
        try await connection.call(API.put, .init(key: key, value: value))
        report.add(start.duration(to: ContinuousClock().now))
      } catch {
        report.add(error)
      }
    }
    return report
  }
}
