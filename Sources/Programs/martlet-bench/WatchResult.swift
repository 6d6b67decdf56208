import Histogram
import MartletJSON

/// The results of the watches.
struct WatchResult: Sendable {
  /// The time from the start of a put to each of its events, in microseconds.
  var latencies = Histogram<UInt64>(numberOfSignificantValueDigits: .three)
  var events = 0
  var missing = 0
  /// When the last event came, in nanoseconds of uptime.
  var end: UInt64 = 0

  mutating func add(_ other: WatchResult) {
    latencies.add(other.latencies)
    events += other.events
    missing += other.missing
    end = max(end, other.end)
  }
}

/// The complete report of a watch load.
struct WatchReport {
  var watchers: Int
  var createSeconds: Double
  var puts: LoadResult
  var result: WatchResult
  /// The seconds from the start of the puts to the last event.
  var seconds: Double

  var eventRate: Double { seconds > 0 ? Double(result.events) / seconds : 0 }

  var json: String {
    let json: JSONValue = [
      "watchers": .integer(watchers), "createSeconds": .rounded(createSeconds),
      "puts": .integer(puts.succeeded), "failed": .integer(puts.failures),
      "putRate": .rounded(puts.rate),
      "events": .integer(result.events), "missing": .integer(result.missing),
      "seconds": .rounded(seconds),
      "eventRate": .rounded(eventRate), "latencyMilliseconds": LoadResult.json(result.latencies),
      "putLatencyMilliseconds": LoadResult.json(puts.latencies),
    ]
    return json.text()
  }

  var text: String {
    var lines = [
      "\(watchers) watches made in \(LoadResult.format(createSeconds)) s",
      "\(puts.succeeded) puts: \(LoadResult.format(puts.rate)) a second",
      "\(result.events) events in \(LoadResult.format(seconds)) s: "
        + "\(LoadResult.format(eventRate)) a second",
    ]
    if result.missing > 0 { lines.append("\(result.missing) events did not come") }
    lines.append("from put to event:")
    lines += LoadResult.lines(result.latencies)
    return lines.joined(separator: "\n")
  }
}
