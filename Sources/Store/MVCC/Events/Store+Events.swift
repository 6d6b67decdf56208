package import MartletBase
import MartletStorage
import Synchronization

// The events for watchers: those of each batch when it ends, and those from the history.
extension Store {
  /// Events are handed over early when they reach this size.
  private static let eventBlockBytes = 256 << 10
  /// No event loop accepts a larger block, so the events of a larger change are left for watches to read from the store.
  private static let eventBytesMax = MemoryBudget.process.scaled(32 << 20)
  /// The size of a delete event with a short key, including its frame.
  private static let deleteEventBytes = 64

  /// Makes batches record their events, until a matching call of `endWatching`. Returns the
  /// revision after which every event is in a block, or in a gap before one. Any thread but the
  /// apply thread.
  package func beginWatching() -> Revision {
    lock.lockForReading()
    defer { lock.unlock() }
    watcherCount.add(1, ordering: .relaxed)
    return Revision(current)
  }

  package func endWatching() {
    watcherCount.subtract(1, ordering: .relaxed)
  }

  /// Within `beginBatch`: the lock is held, so that `beginWatching` sees the batch's end or the
  /// batch sees the watcher.
  func beginEvents() {
    let isWatched = watcherCount.load(ordering: .relaxed) > 0
    if isWatched != recordsEvents {
      // Events recorded before a pause in watching are obsolete: all current watchers began after
      // it.
      events.removeAll()
      eventsAfter = current
      recordsEvents = isWatched
    }
  }

  /// Stops noting events for the rest of the batch if there would be too many with `count` more deletes.
  func limitEvents(adding count: Int) {
    guard recordsEvents, events.byteCount + count * Self.deleteEventBytes > Self.eventBytesMax
    else { return }
    recordsEvents = false
    events = EventWriter()
  }

  /// Within `endBatch`. A batch has watchers but no events if the first one began during a pause, or after `limitEvents`. The
  /// next block then begins after the batch, which makes the watchers read the gap from the store.
  func endEvents() {
    guard !recordsEvents else { return }
    beginEvents()
    hasEventGap = recordsEvents
  }

  /// Whether events are noted that are worth handing over before the turn's end. Apply thread.
  package var hasManyEvents: Bool { events.byteCount >= Self.eventBlockBytes }

  /// The events of all batches since the last call; nil when there are none. Apply thread, between
  /// batches.
  package func takeEvents() -> EventBlock? {
    guard recordsEvents, current > eventsAfter || hasEventGap else { return nil }
    hasEventGap = false
    let block = events.take(after: eventsAfter, through: current)
    eventsAfter = current
    return block
  }
}

/// The part of the history that a watcher requests.
package struct EventScan: Sendable {
  /// The first revision wanted.
  package var from: Revision
  /// Only events of these keys; nil for all.
  package var filter: [Span]?
  /// The scan ends with the main revision in which it has found this many bytes of events.
  package var bytesMax = 512 << 10
  /// Whether the scan also brings the events' previous pairs into memory.
  package var loadsPreviousPairs = false

  package struct Span: Sendable {
    package var key: [UInt8]
    package var end: [UInt8]

    package init(key: [UInt8], end: [UInt8]) {
      self.key = key
      self.end = end
    }
  }

  package init(from: Revision, filter: [Span]? = nil) {
    self.from = from
    self.filter = filter
  }

  package enum Outcome: Sendable {
    case events(EventBlock)
    /// `from` lies before this revision, the compacted one.
    case compacted(Revision)
    case failed(StoreError)
  }

  /// The most changes that one scan examines. A main revision that was begun is finished beyond them.
  static let changesMax = 100_000
}

extension Store {
  /// The next events from a revision on, as many as the bounds of `EventScan` allow. Compaction
  /// waits meanwhile. Any thread, with a reader of its own.
  package func run(_ scan: EventScan, reader: StoreReader) -> EventScan.Outcome {
    do throws(StoreError) {
      return try repeatingAfterInstall { _ in runOnce(scan, reader: reader) }
    } catch {
      return .failed(error)
    }
  }

  private func runOnce(_ scan: EventScan, reader: StoreReader) -> EventScan.Outcome {
    reader.begin()
    lock.lockForReading()
    let (newest, oldest) = (current, compacted)
    guard scan.from.rawValue >= oldest else {
      lock.unlock()
      reader.end()
      return .compacted(Revision(oldest))
    }
    let pin = pins.pin(max(scan.from.rawValue, 0))
    lock.unlock()
    defer {
      reader.end()
      pins.unpin(pin)
    }
    let outcome = gather(scan, through: newest, reader)
    if scan.loadsPreviousPairs, case .events(let block) = outcome {
      loadPreviousPairs(of: block, reader)
    }
    return outcome
  }

  /// A failure is left to the read that needs the pair.
  private func loadPreviousPairs(of block: EventBlock, _ reader: StoreReader) {
    guard let base = block.block.bytes.baseAddress else { return }
    defer { withExtendedLifetime(block) {} }
    var frame = EventFrame(base: base)
    var loader = PairLoader(reader, decompresses: true)
    for start in stride(from: 0, to: block.count, by: PairLoader.batchPairsMax) {
      var revisions: [ChangeRevision] = []
      lock.lockForReading()
      for _ in start..<min(start + PairLoader.batchPairsMax, block.count) {
        if let change = index.change(of: frame.key, at: frame.main - 1) {
          revisions.append(ChangeRevision(main: change.main, sub: Int64(change.sub)))
        }
        frame = frame.next
      }
      lock.unlock()
      for revision in revisions { loader.add(revision) }
    }
    loader.finishBatch()
  }

  private func gather(
    _ scan: EventScan,
    through newest: Int64,
    _ reader: StoreReader
  ) -> EventScan.Outcome {
    var found = EventWriter()
    var scanned = 0
    var last = scan.from.rawValue - 1
    var isCut = false
    do throws(StoreError) {
      try reader.scan(from: scan.from.rawValue, through: newest) { revision, isTombstone, encoded in
        if revision.main != last {
          if found.byteCount >= scan.bytesMax || scanned >= EventScan.changesMax {
            isCut = true
            return false
          }
          last = revision.main
        }
        scanned += 1
        if scan.wants(encoded) {
          found.append(revision, isTombstone: isTombstone, encoded: encoded)
        }
        return true
      }
    } catch {
      return .failed(error)
    }
    let from = scan.from.rawValue
    return .events(found.take(after: from - 1, through: isCut ? last : max(newest, from - 1)))
  }

  /// Calls `body` with the encoded pair that a key had at a revision; nil when there was none, or the revision is
  /// compacted. Throws `.unreadable` or `.corrupt`, without calling `body`.
  package func withPair<Result>(
    of key: UnsafeRawBufferPointer,
    at revision: Revision,
    reader: StoreReader,
    _ body: (UnsafeRawBufferPointer?) -> Result
  ) throws(StoreError) -> Result {
    while true {
      let before = generation.load(ordering: .acquiring)
      reader.begin()
      defer { reader.end() }
      let found = try validated(since: before) { () throws(StoreError) in
        try pair(of: key, at: revision, reader: reader)
      }
      if let found { return body(found) }
    }
  }

  private func pair(
    of key: UnsafeRawBufferPointer,
    at revision: Revision,
    reader: StoreReader
  ) throws(StoreError) -> UnsafeRawBufferPointer? {
    lock.lockForReading()
    let isKept = revision.rawValue >= compacted
    let change = isKept ? index.change(of: key, at: revision.rawValue) : nil
    lock.unlock()
    guard let change, !change.isTombstone else { return nil }
    return try reader.pair(change.main, change.sub)
  }
}

extension EventScan {
  fileprivate func wants(_ encoded: UnsafeRawBufferPointer) -> Bool {
    guard let filter else { return true }
    guard let key = KeyValueBytes.key(of: encoded) else { return false }
    return filter.contains { $0.contains(key) }
  }
}

extension EventScan.Span {
  fileprivate func contains(_ candidate: UnsafeRawBufferPointer) -> Bool {
    key.withUnsafeBytes { key in
      end.withUnsafeBytes { end in
        let span = KeySpan(key: key, rangeEnd: end)
        return compareKeys(candidate, key) >= 0 && !span.isPast(candidate)
      }
    }
  }
}
