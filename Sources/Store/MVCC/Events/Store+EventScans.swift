package import MartletBase
import MartletStorage
import Synchronization

// The events from the history.
extension Store {
  /// The next events from a revision on, as many as the bounds of `EventScan` allow. Compaction
  /// waits meanwhile. Any thread, with a reader of its own.
  package func run(_ scan: EventScan, reader: StoreReader) -> EventScan.Outcome {
    do throws(StoreError) {
      guard let part = scan.part else {
        return try repeatingAfterInstall { _ in runOnce(scan, reader: reader) }
      }
      return try part.revision.read(self, reader) { () throws(StoreError) -> EventScan.Outcome in
        let found: RevisionPart = try part.revision.gather(
          part.subs,
          bytesMax: min(scan.bytesMax, scan.limits.eventBytes),
          reader
        ) { _, encoded in scan.wants(encoded) }
        return .part(found)
      }
    } catch {
      return .failed(error)
    }
  }

  private func runOnce(_ scan: EventScan, reader: StoreReader) -> EventScan.Outcome {
    reader.begin()
    lock.lockForReading()
    let newest = current
    let oldest = compacted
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
    guard scan.loadsPreviousPairs, case .events(let block) = outcome else { return outcome }
    return loadPreviousPairs(of: block, for: scan, reader)
  }

  private func gather(
    _ scan: EventScan,
    through newest: Int64,
    _ reader: StoreReader
  ) -> EventScan.Outcome {
    var found = EventWriter(bytesMax: .max)
    var scanned = 0
    var last = scan.from.rawValue - 1
    /// The totals before revision `last`.
    var earlier: (bytes: Int, events: Int, changes: Int) = (0, 0, 0)
    var isCut = false
    var isLarge: Bool = false
    do throws(StoreError) {
      try reader.scan(from: scan.from.rawValue, through: newest) { revision, isTombstone, encoded in
        if revision.main != last {
          isCut = found.byteCount >= scan.bytesMax || scanned >= EventScan.changesMax
          if isCut { return false }
          last = revision.main
          earlier = (found.byteCount, found.count, scanned)
        }
        isLarge =
          found.byteCount - earlier.bytes > scan.limits.eventBytes
          || scanned - earlier.changes >= EventScan.changesMax
        if isLarge { return false }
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
    let block: EventBlock = found.take(
      after: from - 1,
      through: isCut ? last : max(newest, from - 1)
    )
    return isLarge ? end(block, beforeLarge: last, at: earlier.events, scan) : .events(block)
  }

  /// The outcome of a scan that has met a large revision after `count` events.
  private func end(
    _ block: EventBlock,
    beforeLarge main: Int64,
    at count: Int,
    _ scan: EventScan
  ) -> EventScan.Outcome {
    guard count == 0 else { return .events(block.prefix(count, before: main)) }
    guard let large = pinEvents(of: main, withPreviousPairs: scan.wantsPreviousPairs) else {
      return .compacted(compactedRevision)
    }
    return .large(large)
  }

  /// Shortens the block to the revisions whose previous pairs were loaded. A failure is left to the read that needs the pair.
  private func loadPreviousPairs(
    of block: EventBlock,
    for scan: EventScan,
    _ reader: StoreReader
  ) -> EventScan.Outcome {
    var frames: [EventFrame] = []
    block.forEachFrame { frames.append($0) }
    defer { withExtendedLifetime(block) {} }
    // About what a stream takes at once. Further pairs would be loaded again by the next scan.
    let bytesMax: Int = 2 * max(scan.bytesMax, 1)
    var lengths: [Int] = []
    var loadedBytes: Int = 0
    /// Where the revision of the current event begins.
    var start: (position: Int, bytes: Int) = (0, 0)
    for (position, frame) in frames.enumerated() {
      if frame.main != frames[start.position].main {
        guard loadedBytes < bytesMax else {
          return .events(block.prefix(position, before: frame.main))
        }
        start = (position, loadedBytes)
      }
      guard loadedBytes - start.bytes <= scan.limits.bytesWithPreviousPairs else {
        return end(block, beforeLarge: frame.main, at: start.position, scan)
      }
      if position == lengths.count {
        // The sizes of the pairs so far are the only estimate, so the first batch is small.
        let meanBytes: Int = position == 0 ? bytesMax : loadedBytes / position + 1
        let expected: Int = (bytesMax - loadedBytes % bytesMax) / meanBytes + 1
        let count: Int = min(expected, 16 * (position + 1), PairLoader.batchPairsMax)
        lengths += loadPreviousPairs(of: frames[position...].prefix(count), reader)
      }
      loadedBytes += lengths[position]
    }
    return .events(block)
  }

  /// Returns the length of each event's previous pair; 0 if there is none.
  private func loadPreviousPairs(
    of frames: ArraySlice<EventFrame>,
    _ reader: StoreReader
  ) -> [Int] {
    lock.lockForReading()
    let changes: [KeyChange?] = frames.map { index.change(of: $0.key, at: $0.main - 1) }
    lock.unlock()
    var loader = PairLoader(reader, decompresses: true)
    for case let change? in changes {
      loader.add(ChangeRevision(main: change.main, sub: Int64(change.sub)))
    }
    loader.finishBatch()
    return changes.map { change in
      change.flatMap { try? reader.pair($0.main, $0.sub).count } ?? 0
    }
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
      let before = generation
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
