import MartletWatch
import Synchronization

/// The numbers of watches for the metrics and the limits, over all event loops of a member. Thread-safe.
package final class WatchStatistics: Sendable {
  private let streamGauge = Atomic<Int>(0)
  private let watcherGauge = Atomic<Int>(0)
  private let watchByteGauge = Atomic<Int>(0)
  private let slowWatcherGauge = Atomic<Int>(0)
  private let pendingEventGauge = Atomic<Int>(0)
  private let eventCounter = Atomic<Int>(0)

  /// Streams that are open.
  package var streams: Int { streamGauge.load(ordering: .relaxed) }
  /// Watches that exist.
  package var watchers: Int { watcherGauge.load(ordering: .relaxed) }
  var watchBytes: Int { watchByteGauge.load(ordering: .relaxed) }
  /// Watches that are behind and read from the store's history.
  package var slowWatchers: Int { slowWatcherGauge.load(ordering: .relaxed) }
  /// Events on their way from the replica to the event loops.
  package var pendingEvents: Int { pendingEventGauge.load(ordering: .relaxed) }
  /// Events sent, each once for each watch.
  package var eventsTotal: Int { eventCounter.load(ordering: .relaxed) }

  /// Adds what an event loop's hub has counted since its last report: `new` are its counts now, `old` those
  /// that it reported then.
  func add(_ new: WatchCounts, since old: WatchCounts) {
    Self.add(new.streams - old.streams, to: streamGauge)
    Self.add(new.watches - old.watches, to: watcherGauge)
    Self.add(new.slowWatches - old.slowWatches, to: slowWatcherGauge)
    Self.add(new.eventsSent - old.eventsSent, to: eventCounter)
  }

  func addWatchBytes(_ count: Int) {
    Self.add(count, to: watchByteGauge)
  }

  func addPendingEvents(_ count: Int) {
    Self.add(count, to: pendingEventGauge)
  }

  private static func add(_ count: Int, to atomic: borrowing Atomic<Int>) {
    if count != 0 { atomic.add(count, ordering: .relaxed) }
  }
}
