import DequeModule
import MartletBase
package import MartletMVCC

/// The watches of one event loop. The hub gets the events of the store in blocks, in the order of their
/// revisions, and sends each watch what it asked for.
///
/// A watch is either *synced* or *unsynced*. Everything up to `delivered` was sent to a synced watch, and it is
/// served from each block as the block arrives. An unsynced watch began in the past, or its stream took no more
/// data when there was an event for it. The hub keeps only the first revision that such a watch lacks. It
/// catches up when its stream is writable: from the recent blocks if they reach back far enough, otherwise
/// from the store, in scans that all unsynced watches share.
///
/// A revision that is too large for memory is not encoded here. Each of its watches is unsynced while a `RevisionTransfer` sends
/// it in pieces.
///
/// The hub does no I/O of its own and uses no clock. Only one thread may use it.
package final class WatchHub {
  let store: Store
  let output: any WatchOutput
  let limits: WatchLimits
  /// `WatchLimits.responseBytes`, or less after `limitResponses`.
  private(set) var responseBytes: Int
  package var observer: (any WatchObserver)?
  /// The memory of the watches in the process's other hubs, as the owner knows it.
  package var otherWatchBytes: Int = 0

  /// All events up to this revision were given to the synced watches. Invariant: it never falls while a stream is open. It has no
  /// meaning otherwise.
  private(set) var delivered: Int64 = 0
  private var sentEventCount: Int = 0

  // The parts, whose state is private. They never call the hub, the output or the observer.
  var table: WatchTable
  var catchUp = CatchUpQueue()
  var scans = ScanSchedule()
  var transfers = TransferQueue()
  var progress = ProgressQueue()
  let previousPairs: PreviousPairReader

  // The parts that hold data only during one call.
  var hits = BlockMatcher()
  var delivery = Delivery()
  var chunks = EncodedResponses()
  var head = ResponseHead()

  /// Into how many parts the interval of progress notifications is divided; see `notifyIdle`.
  package static let phaseCount = 16

  /// Creates a hub for `store`. `seed` should be random; see `IntervalIndex`.
  package init(
    store: Store,
    output: any WatchOutput,
    limits: WatchLimits = WatchLimits(),
    seed: UInt64
  ) {
    self.store = store
    self.output = output
    self.limits = limits
    responseBytes = limits.responseBytes
    previousPairs = PreviousPairReader(store)
    table = WatchTable(seed: seed)
  }

  /// Whether any stream is open. Only then do blocks have to be delivered.
  package var isActive: Bool { table.streamCount > 0 }

  package var counts: WatchCounts {
    var counts = WatchCounts()
    counts.streams = table.streamCount
    counts.watches = table.watchCount
    counts.slowWatches = catchUp.unsyncedCount
    counts.eventsSent = sentEventCount
    return counts
  }

  /// The memory of this hub's watches, including their keys.
  package var watchBytes: Int { table.byteCount }

  /// How many events were encoded, whether or not they were sent.
  package var encodedEventCount: Int { chunks.encodedEventCount }

  /// Whether a previous pair could not be read since the last scan was finished. The owner should then pause before it
  /// passes on the outcome of a scan, which repeats the read.
  package var hasFailedRead: Bool { previousPairs.hasFailed }

  /// Sets a further bound on the size up to which events of several revisions are combined.
  package func limitResponses(toBytes bytes: Int) {
    responseBytes = min(bytes, limits.responseBytes)
  }

  // MARK: Streams

  /// Opens a stream. The first one makes the store collect events, and the owner must pass all blocks that
  /// are made from then on to `deliver`.
  package func openStream(_ token: UInt64) -> WatchStream {
    if !isActive { delivered = store.beginWatching().rawValue }
    let stream = WatchStream(token: token, phase: progress.phase)
    table.open(stream)
    return stream
  }

  /// Removes a stream that has ended, and its watches. Nothing is sent.
  package func closeStream(_ stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    while stream.head != noIndex { remove(stream.head, of: stream) }
    transfers.removeAll(of: stream)
    stream.progressTarget = nil
    table.close(stream)
    guard !isActive else { return }
    store.endWatching()
    catchUp.forgetBlocks()
    progress.removeAnswered()
  }

  /// Must be called when the stream takes data again, after `WatchOutput.notifyWhenWritable`.
  package func becameWritable(_ stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    stream.awaitsWritable = false
    if stream.transfers.isEmpty { resume(stream) } else { continueTransfers(of: stream) }
  }

  /// Whether events or progress can be sent on the stream now.
  func isWritable(_ stream: WatchStream) -> Bool {
    stream.transfers.isEmpty && output.isWritable(stream.token)
  }

  /// Whether events can be sent to a watch now.
  @inline(__always)
  func isWritable(_ slot: Int32) -> Bool {
    transfers.streamCount == 0
      ? output.isWritable(table[slot].token) : isWritable(table.stream(of: slot))
  }

  /// Lets the watches of a stream without transfers catch up.
  func resume(_ stream: WatchStream) {
    if stream.unsyncedCount > 0 {
      var slot = stream.head
      while slot != noIndex {
        if table[slot].flags.contains(.unsynced) { catchUp.makeReady(slot, in: table) }
        slot = table[slot].streamNext
      }
    }
    answerProgress(stream)
  }

  /// Arranges a call of `resume` for when the stream is writable. A stream with transfers gets that call when they end.
  func awaitWritable(_ stream: WatchStream) {
    if stream.transfers.isEmpty { awaitOutput(stream) }
  }

  func awaitOutput(_ stream: WatchStream) {
    guard !stream.awaitsWritable else { return }
    stream.awaitsWritable = true
    output.notifyWhenWritable(stream.token)
  }

  // MARK: Events

  /// Sends the events of a block to the synced watches. Blocks must come in order. Events that were delivered
  /// before are skipped, and after a gap the watches get the missing events from the store.
  package func deliver(_ block: EventBlock) {
    guard isActive, block.through.rawValue > delivered else { return }
    if block.after.rawValue > delivered { markGap(through: block.after.rawValue) }
    dispatch(block, above: delivered, to: [])
    delivered = block.through.rawValue
    catchUp.remember(block, bytesMax: limits.recentBytesMax)
    answerAllProgress()
  }

  /// Must be called when blocks were left out; synced watches then become unsynced ones. The blocks that follow
  /// may begin after the store's current revision or overlap with it.
  package func markGap() {
    guard isActive else { return }
    markGap(through: store.currentRevision.rawValue)
  }

  private func markGap(through revision: Int64) {
    guard revision > delivered else { return }
    for case let stream? in table.streams {
      let isWritable = isWritable(stream)
      var slot = stream.head
      while slot != noIndex {
        if !table[slot].flags.contains(.unsynced), table[slot].next <= revision {
          catchUp.markUnsynced(slot, at: max(table[slot].next, delivered + 1), in: table)
          if isWritable { catchUp.makeReady(slot, in: table) } else { awaitWritable(stream) }
        }
        slot = table[slot].streamNext
      }
    }
    delivered = revision
    catchUp.forgetBlocks()
  }

  /// Counts events that were sent. `slot` is `noIndex` if their watch has ended.
  @inline(__always)
  func countSent(events: Int, bytes: Int, to slot: Int32) {
    sentEventCount += events
    if slot != noIndex { observer?.eventsSent(slot: Int(slot), events: events, bytes: bytes) }
  }

  /// Removes a watch from all parts.
  func remove(_ slot: Int32, of stream: WatchStream) {
    if table[slot].flags.contains(.unsynced) { catchUp.remove(slot, in: table) }
    if table[slot].flags.contains(.inTransfer) { transfers.detach(slot, in: table) }
    table.remove(slot, of: stream)
    observer?.watchRemoved(slot: Int(slot))
  }
}
