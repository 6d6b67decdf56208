import DequeModule

/// The events of a run, as numbers. All of them go into a hash, and the latest ones are kept to explain a
/// failure.
package struct Trace {
  struct Event {
    var time: UInt64
    var node: Int
    /// The machine that a message is sent to; nil for other events.
    var target: Int?
    var kind: StaticString
    var first: UInt64
    var second: UInt64
    /// False for heartbeats, which would displace the other events.
    var isWorthKeeping = true
  }

  package static let eventsDefault: Int = 80

  /// The number of events that are kept.
  private let eventsMax: Int
  private var recent: Deque<Event> = []
  package private(set) var hash: UInt64 = 0xcbf2_9ce4_8422_2325
  package private(set) var count = 0

  init(eventsMax: Int) {
    self.eventsMax = eventsMax
  }

  mutating func note(_ event: Event) {
    mix(event.time)
    mix(UInt64(truncatingIfNeeded: event.target ?? -1))
    mix(UInt64(truncatingIfNeeded: event.node))
    mix(UInt64(event.kind.utf8CodeUnitCount))
    mix(event.first)
    mix(event.second)
    count += 1
    guard event.isWorthKeeping else { return }
    if recent.count == eventsMax { recent.removeFirst() }
    recent.append(event)
  }

  private mutating func mix(_ number: UInt64) {
    hash = (hash ^ number) &* 0x0000_0100_0000_01b3
    hash ^= hash >> 29
  }

  /// The latest events, one per line, oldest first.
  package var lines: [String] {
    recent.map { event in
      let node = event.node < 0 ? "--" : "m\(event.node)"
      let target = event.target.map { " to m\($0)" } ?? ""
      return "\(Self.seconds(event.time)) \(node)\(target) \(event.kind) "
        + "\(event.first) \(event.second)"
    }
  }

  /// A time in seconds with three decimals.
  static func seconds(_ time: UInt64) -> String {
    let milliseconds = time / 1_000_000
    let fraction = String(milliseconds % 1000)
    let zeros = String(repeating: "0", count: 3 - fraction.count)
    return "\(milliseconds / 1000).\(zeros)\(fraction)"
  }
}
