/// The load that one source has caused in a period.
package struct LoadCounts: Equatable, BitwiseCopyable, Sendable {
  package var requests = 0
  var writes = 0
  var errors = 0
  var bytesIn = 0
  package var bytesOut = 0
  /// The sum of the requests' durations.
  var nanoseconds = 0
  /// Watches that are open at the end of the period.
  var watchers = 0
  var events = 0

  package init(
    requests: Int = 0,
    bytesIn: Int = 0,
    bytesOut: Int = 0,
    watchers: Int = 0,
    events: Int = 0
  ) {
    self.requests = requests
    self.bytesIn = bytesIn
    self.bytesOut = bytesOut
    self.watchers = watchers
    self.events = events
  }

  /// Decides which sources a sketch keeps, so that a few expensive requests are not displaced by many cheap ones. A
  /// request, a watcher, an event, a KiB and 8 ms each count as one.
  @inline(__always)
  var weight: Int {
    requests &+ watchers &+ events &+ (bytesIn &+ bytesOut) >> 10 &+ nanoseconds >> 23
  }

  @inline(__always)
  package mutating func add(_ other: LoadCounts) {
    requests &+= other.requests
    writes &+= other.writes
    errors &+= other.errors
    bytesIn &+= other.bytesIn
    bytesOut &+= other.bytesOut
    nanoseconds &+= other.nanoseconds
    watchers &+= other.watchers
    events &+= other.events
  }
}
