import MartletMVCC

/// The streams and watches of a hub. It finds a watch by its slot, by its ID, and through the lists of its span and its stream.
///
/// Invariant: each watch is in `ids`, in the list of one span and in the list of one open stream. Each span has a watch.
struct WatchTable: ~Copyable {
  /// The memory of a watch without its span, in bytes: the record and its share of the tables.
  private static let watchOverheadBytes: Int = MemoryLayout<Watcher>.stride + 24

  private(set) var index: IntervalIndex
  private var watchers = Slab<Watcher>()
  /// Watches by stream and ID.
  private var ids = HashIndex()
  /// Invariant: an open stream is at its `slot`, and the other positions are nil and listed in `freeStreams`.
  private(set) var streams: [WatchStream?] = []
  private var freeStreams: [Int32] = []
  private(set) var streamCount: Int = 0

  init(seed: UInt64) {
    index = IntervalIndex(seed: seed)
  }

  var watchCount: Int { ids.count }

  /// The memory of the watches, including their keys.
  var byteCount: Int { watchCount * Self.watchOverheadBytes + index.byteCount }

  /// A watch. Only the table may change its links.
  @inline(__always)
  subscript(slot: Int32) -> Watcher {
    unsafeAddress { UnsafePointer(watchers.address(of: slot)) }
    nonmutating unsafeMutableAddress { watchers.address(of: slot) }
  }

  // MARK: Streams

  mutating func open(_ stream: WatchStream) {
    precondition(stream.slot == noIndex, "stream \(stream.token) is open already")
    if let slot = freeStreams.popLast() {
      stream.slot = slot
      streams[Int(slot)] = stream
    } else {
      stream.slot = Int32(streams.count)
      streams.append(stream)
    }
    streamCount += 1
    assert(streamCount == streams.count - freeStreams.count, "the streams are miscounted")
  }

  /// The stream's watches must have been removed.
  mutating func close(_ stream: WatchStream) {
    precondition(stream.head == noIndex, "stream \(stream.token) is closed with watches")
    streams[Int(stream.slot)] = nil
    freeStreams.append(stream.slot)
    stream.slot = noIndex
    streamCount -= 1
    guard streamCount == 0 else { return }
    assert(watchCount == 0 && index.count == 0, "\(watchCount) watches have no stream")
    streams = []
    freeStreams = []
  }

  func stream(of slot: Int32) -> WatchStream {
    guard let stream = streams[Int(watchers[slot].stream)] else {
      preconditionFailure("watch \(watchers[slot].id) has no stream")
    }
    return stream
  }

  // MARK: Watches

  /// Adds a synced watch, and returns its slot. `now` is the store's revision. An ID that the client has chosen must be free.
  mutating func add(_ demand: WatchDemand, to stream: WatchStream, now: Int64) -> Int32 {
    var flags = Watcher.Flags(demand)
    if demand.progressNotify { stream.notifyCount += 1 }
    if demand.startRevision > now {
      flags.insert(.future)
      stream.hasFuture = true
    }
    let id: Int64 = demand.watchID != 0 ? demand.watchID : freeID(of: stream)
    assert(find(id, of: stream) == noIndex, "watch \(id) exists already")
    let span: Int32 = index.insert(key: demand.key, end: demand.rangeEnd)
    let slot: Int32 = watchers.insert(
      Watcher(
        id: id,
        next: demand.startRevision > 0 ? demand.startRevision : now + 1,
        token: stream.token,
        stream: stream.slot,
        span: span,
        flags: flags
      )
    )
    watchers[slot].spanNext = index.spans[span].head
    if index.spans[span].head != noIndex { watchers[index.spans[span].head].spanPrevious = slot }
    index.spans[span].head = slot
    watchers[slot].streamNext = stream.head
    if stream.head != noIndex { watchers[stream.head].streamPrevious = slot }
    stream.head = slot
    ids.insert(Self.hash(stream.token, id), slot)
    stream.watchCount += 1
    stream.watchCountMax = max(stream.watchCountMax, stream.watchCount)
    return slot
  }

  /// Removes a watch, which must have left the hub's queues.
  mutating func remove(_ slot: Int32, of stream: WatchStream) {
    let watcher: Watcher = watchers[slot]
    assert(watcher.stream == stream.slot, "watch \(watcher.id) belongs to another stream")
    assert(
      watcher.flags.isDisjoint(with: [.unsynced, .inTransfer]),
      "watch \(watcher.id) is still in a queue"
    )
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
    watchers.remove(slot)
    assert(watchers.count == ids.count, "\(watchers.count) watches have \(ids.count) IDs")
  }

  /// The slot of the stream's watch with this ID, or `noIndex` when there is none.
  func find(_ id: Int64, of stream: WatchStream) -> Int32 {
    ids.find(Self.hash(stream.token, id)) {
      watchers[$0].id == id && watchers[$0].stream == stream.slot
    }
  }

  /// A copy of a span's keys, for another thread.
  func keys(of span: Int32) -> EventScan.Span {
    EventScan.Span(
      key: [UInt8](index.spans[span].keyBytes),
      end: [UInt8](index.spans[span].endBytes)
    )
  }

  private func freeID(of stream: WatchStream) -> Int64 {
    while find(stream.nextID, of: stream) != noIndex { stream.nextID += 1 }
    defer { stream.nextID += 1 }
    return stream.nextID
  }

  private static func hash(_ token: UInt64, _ id: Int64) -> UInt32 {
    var hasher = Hasher()
    hasher.combine(token)
    hasher.combine(id)
    return UInt32(truncatingIfNeeded: hasher.finalize())
  }
}

extension Watcher.Flags {
  /// The options that the client has requested.
  fileprivate init(_ demand: WatchDemand) {
    self = []
    if demand.noPut { insert(.noPut) }
    if demand.noDelete { insert(.noDelete) }
    if demand.previousPair { insert(.previousPair) }
    if demand.fragment { insert(.fragment) }
    if demand.progressNotify { insert(.progressNotify) }
  }
}
