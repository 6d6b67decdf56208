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
  let reader: StoreReader
  let output: any WatchOutput
  let limits: WatchLimits
  /// `WatchLimits.responseBytes`, or less after `limitResponses`.
  private(set) var responseBytes: Int
  package var observer: (any WatchObserver)?

  var index: IntervalIndex
  var watchers = Slab<Watcher>()
  /// Watches by stream and id.
  var ids = HashIndex()
  var streams: [WatchStream?] = []
  var freeStreams: [Int32] = []

  /// All events up to this revision were given to the synced watches. It has no meaning while there are no
  /// streams.
  package internal(set) var delivered: Int64 = 0
  /// Unsynced watches whose streams are writable, in no particular order.
  var ready: [Int32] = []
  /// Whether a watch was added to `ready` since the last `nextWork`.
  var hasNewReady = false
  var isScanning = false
  /// How many scans ended before the position of one of their watches, since the last one for the newer watches only.
  var distantScanCount = 0
  /// Watches that are to be cancelled after the block at hand, because a previous pair is damaged.
  var damaged: [Int32] = []
  /// Watches that are to be cancelled after the block at hand, because a large revision is compacted already.
  var outdated: [Int32] = []
  /// Whether a previous pair could not be read since the last scan was finished. The owner should then pause before it
  /// passes on the outcome of a scan, which repeats the read.
  package internal(set) var hasFailedRead = false
  /// How many further scans load previous pairs, because one was not in memory.
  var loadingScansLeft = 0
  /// Whether the scan in progress loads previous pairs.
  var isScanLoading = false
  /// Whether the previous pairs of the block being dispatched were just loaded. They are then read without a check, so that
  /// a watch advances however quickly the page cache evicts them.
  var hasLoadedPairs = false
  var recent = RecentBlocks()
  /// The large revision that the scans are going through.
  var survey: RevisionSurvey?
  /// The transfers by the slots of their watches.
  var transfers: [Int32: RevisionTransfer] = [:]
  /// The transfers whose streams are ready for another piece, in order.
  var dueTransfers: Deque<RevisionTransfer> = []
  /// How many transfers `nextTransfer` has returned that were not passed to `finish` yet.
  var runningTransferCount: Int = 0
  /// How many streams have transfers.
  var transferringStreamCount: Int = 0
  /// Streams with a progress request that was not answered yet.
  var progressWaiters: [WatchStream] = []
  var phase = 0
  package internal(set) var counts = WatchCounts()
  /// The memory of the watches in the process's other hubs, as the owner knows it.
  package var otherWatchBytes: Int = 0
  /// How many events were encoded, whether or not they were sent.
  package internal(set) var encodedEventCount = 0

  // Memory that is reused for each block.
  var hits: [Hit] = []
  var touched: [Int32] = []
  var head = ByteWriter(capacity: 128)
  var chunks = EncodedResponses()
  /// The revisions that were found large for the span at hand, by the form of their events.
  var largeForms: [UInt16: LargeEvents] = [:]
  /// The revision of the header with which `head` begins, and the length of that header.
  var headRevision: Int64 = 0
  var headerLength = 0
  /// The newest revision that both the block being dispatched and `delivered` include.
  var dispatchedThrough: Int64 = 0

  /// One event for one span, and the index of the next event for the same span.
  struct Hit {
    var frame: EventFrame
    var next: Int32
  }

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
    reader = store.makeReader()
    index = IntervalIndex(seed: seed)
  }

  /// Whether any stream is open. Only then do blocks have to be delivered.
  package var isActive: Bool { counts.streams > 0 }

  /// Sets a further bound on the size up to which events of several revisions are combined.
  package func limitResponses(toBytes bytes: Int) {
    responseBytes = min(bytes, limits.responseBytes)
  }

  // MARK: Streams

  /// Opens a stream. The first one makes the store collect events, and the owner must pass all blocks that
  /// are made from then on to `deliver`.
  package func openStream(_ token: UInt64) -> WatchStream {
    if counts.streams == 0 { delivered = store.beginWatching().rawValue }
    let stream = WatchStream(token: token)
    if let slot = freeStreams.popLast() {
      stream.slot = slot
      streams[Int(slot)] = stream
    } else {
      stream.slot = Int32(streams.count)
      streams.append(stream)
    }
    stream.phase = phase
    counts.streams += 1
    return stream
  }

  /// Removes a stream that has ended, and its watches. Nothing is sent.
  package func closeStream(_ stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    while stream.head != noIndex { remove(stream.head, of: stream) }
    if !stream.transfers.isEmpty { transferringStreamCount -= 1 }
    stream.transfers = []
    stream.progressTarget = nil
    streams[Int(stream.slot)] = nil
    freeStreams.append(stream.slot)
    stream.slot = noIndex
    counts.streams -= 1
    guard counts.streams == 0 else { return }
    store.endWatching()
    recent.removeAll()
    streams = []
    freeStreams = []
    progressWaiters = []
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

  /// The same for the stream of a watch.
  @inline(__always)
  func isWritable(_ slot: Int32) -> Bool {
    transferringStreamCount == 0
      ? output.isWritable(watchers[slot].token) : isWritable(stream(of: slot))
  }

  /// Lets the watches of a stream without transfers catch up.
  func resume(_ stream: WatchStream) {
    if stream.unsyncedCount > 0 {
      var slot = stream.head
      while slot != noIndex {
        if watchers[slot].flags.contains(.unsynced) { makeReady(slot) }
        slot = watchers[slot].streamNext
      }
    }
    answerProgress(stream)
  }

  // MARK: Lists

  func stream(of slot: Int32) -> WatchStream {
    guard let stream = streams[Int(watchers[slot].stream)] else {
      preconditionFailure("watch \(watchers[slot].id) has no stream")
    }
    return stream
  }

  /// Removes a watch from all lists and tables.
  func remove(_ slot: Int32, of stream: WatchStream) {
    let watcher = watchers[slot]
    if watcher.flags.contains(.unsynced) {
      leaveReady(slot)
      stream.unsyncedCount -= 1
      counts.slowWatches -= 1
    }
    if watcher.flags.contains(.inTransfer) { transfers.removeValue(forKey: slot)?.slot = noIndex }
    if watcher.spanPrevious != noIndex {
      watchers[watcher.spanPrevious].spanNext = watcher.spanNext
    } else {
      index.spans[watcher.span].head = watcher.spanNext
    }
    if watcher.spanNext != noIndex {
      watchers[watcher.spanNext].spanPrevious = watcher.spanPrevious
    }
    if index.spans[watcher.span].head == noIndex { index.remove(watcher.span) }
    if watcher.streamPrevious != noIndex {
      watchers[watcher.streamPrevious].streamNext = watcher.streamNext
    } else {
      stream.head = watcher.streamNext
    }
    if watcher.streamNext != noIndex {
      watchers[watcher.streamNext].streamPrevious = watcher.streamPrevious
    }
    ids.remove(Self.hash(watcher.token, watcher.id), slot)
    if watcher.flags.contains(.progressNotify) { stream.notifyCount -= 1 }
    stream.watchCount -= 1
    counts.watches -= 1
    watchers.remove(slot)
    observer?.watchRemoved(slot: Int(slot))
  }

  /// The place of the stream's watch with this ID, or `noIndex` when there is none.
  func find(_ id: Int64, of stream: WatchStream) -> Int32 {
    ids.find(Self.hash(stream.token, id)) {
      watchers[$0].id == id && watchers[$0].stream == stream.slot
    }
  }

  static func hash(_ token: UInt64, _ id: Int64) -> UInt32 {
    var hasher = Hasher()
    hasher.combine(token)
    hasher.combine(id)
    return UInt32(truncatingIfNeeded: hasher.finalize())
  }
}
