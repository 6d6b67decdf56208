import DequeModule

/// One watch of a stream: a record of 64 bytes in the hub.
struct Watcher: BitwiseCopyable {
  /// The watch's ID on its stream.
  var id: Int64
  /// The first revision whose events were not sent yet, if the watch is behind. Otherwise a lower bound: the
  /// watch wants no events of earlier revisions.
  var next: Int64
  /// The token that names the stream for the output.
  var token: UInt64
  /// The index of the stream in `WatchTable.streams`.
  var stream: Int32
  /// The place of the span in the index.
  var span: Int32
  // The neighbours in two lists: the watches of the same span, and those of the same stream.
  var spanNext = noIndex
  var spanPrevious = noIndex
  var streamNext = noIndex
  var streamPrevious = noIndex
  /// The position in `CatchUpQueue.ready`, or `noIndex` when the watch is not in that list.
  var readyIndex = noIndex
  var flags: Flags

  /// The lowest bits are the client's options. The others are the state of the watch:
  ///
  /// - synced: not `unsynced`. It may be `future`.
  /// - behind, and its stream takes no data: `unsynced`, and `readyIndex` is `noIndex`.
  /// - behind, and ready to catch up: `unsynced`, and in `CatchUpQueue.ready`. Only here it may be `inScan` or `inReplay`.
  /// - behind, at a large revision: `unsynced` and `inTransfer`.
  struct Flags: OptionSet, BitwiseCopyable {
    let rawValue: UInt16

    /// Filters: no puts, no deletes.
    static let noPut = Flags(rawValue: 1 << 0)
    static let noDelete = Flags(rawValue: 1 << 1)
    static let previousPair = Flags(rawValue: 1 << 2)
    /// The flags that decide how the events of a block are encoded for a watch.
    static let formMask = Flags(rawValue: 7)
    static let formCount = 8

    static let fragment = Flags(rawValue: 1 << 3)
    static let progressNotify = Flags(rawValue: 1 << 4)
    /// When the watch was created, the store had not reached its start revision.
    static let future = Flags(rawValue: 1 << 5)
    /// The watch is behind: events from `next` on come from recent blocks or the store, not from the blocks
    /// that arrive.
    static let unsynced = Flags(rawValue: 1 << 6)
    /// Something was sent since the last check for idle watches, which are sent progress notifications.
    static let busy = Flags(rawValue: 1 << 7)
    /// Takes part in the scan that is in progress.
    static let inScan = Flags(rawValue: 1 << 8)
    /// Takes part in the replay of recent blocks.
    static let inReplay = Flags(rawValue: 1 << 9)
    /// Has a `RevisionTransfer` for revision `next`.
    static let inTransfer = Flags(rawValue: 1 << 10)
  }
}

/// One stream with watches. It belongs to the hub that opened it.
package final class WatchStream {
  /// The token that names the stream for the output.
  package let token: UInt64
  var slot = noIndex
  /// The first of the stream's watches.
  var head = noIndex
  package internal(set) var watchCount = 0
  /// How many of the watches are behind.
  var unsyncedCount = 0
  var notifyCount = 0
  /// The next ID to try for a watch whose client did not choose one.
  var nextID: Int64 = 0
  /// The hub has asked to be told when the stream takes data again.
  var awaitsWritable = false
  /// Some watch may have a start revision that the store has not reached yet.
  var hasFuture = false
  /// The newest revision in the headers of the responses without events, or up to which a watch has caught up. A scan of
  /// the store can be ahead of the hub, and progress must not be reported below what was sent.
  var announced: Int64 = 0
  /// A progress request waits until all events up to this revision have been sent.
  var progressTarget: Int64?
  /// Whether the stream is in the hub's `ProgressQueue`.
  var isWaiting = false
  /// The part of the notification interval in which the stream's idle watches are sent their progress.
  let phase: Int
  /// The large revisions that are to be sent, in order. Only the first is in progress.
  var transfers: Deque<RevisionTransfer> = []
  /// The responses without events that wait for the end of the first transfer, and their size in bytes.
  var deferred: [[UInt8]] = []
  var deferredBytes: Int = 0
  /// The highest `watchCount` so far.
  var watchCountMax: Int = 0
  /// The output was told to end the stream. Its transfers stay, so that nothing more is sent.
  var isAborted: Bool = false

  init(token: UInt64, phase: Int) {
    self.token = token
    self.phase = phase
  }
}
