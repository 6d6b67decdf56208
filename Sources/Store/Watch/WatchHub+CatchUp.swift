import DequeModule
import MartletBase
package import MartletMVCC

// Serving the watches that are behind.
extension WatchHub {
  /// Serves unsynced watches from the recent blocks, and returns the scan of the store that the others need.
  /// Run the scan on any thread, and pass its outcome to `finish`. Nil when there is nothing to read or a
  /// scan is in progress.
  ///
  /// Call this after every other call to the hub. It costs nothing if no watch became ready since the last
  /// time.
  package func nextWork() -> EventScan? {
    defer { assert(findFault() == nil, findFault() ?? "") }
    guard hasNewReady else { return nil }
    hasNewReady = false
    replayRecent()
    guard !isScanning else { return nil }
    if let scan = continueSurvey() {
      isScanning = true
      return scan
    }
    guard !ready.isEmpty else { return nil }
    isScanning = true
    return makeScan()
  }

  /// Takes the outcome of the scan that `nextWork` returned. Pass the failure `.unreadable` only after a
  /// pause, because `nextWork` returns the same scan again at once.
  package func finish(_ outcome: EventScan.Outcome) {
    precondition(isScanning, "no scan is in progress")
    isScanning = false
    hasNewReady = true
    hasFailedRead = false
    switch outcome {
    case .events(let block):
      cancelRangeCompacted()
      let isDistant = ready.contains {
        watchers[$0].flags.contains(.inScan) && watchers[$0].next > block.through.rawValue + 1
      }
      if isDistant { distantScanCount += 1 }
      hasLoadedPairs = isScanLoading
      dispatch(block, above: block.after.rawValue, to: .inScan)
      hasLoadedPairs = false
      settle(.inScan, through: block.through.rawValue)
    case .large(let revision):
      beginSurvey(of: revision)
    case .part(let part):
      note(part)
    case .compacted(let revision):
      cancelReady(compacted: revision.rawValue) { $0.next < revision.rawValue }
    case .failed(.unreadable), .failed(.compacted):
      // The watches stay ready, and the next scan tries again.
      survey = nil
    case .failed:
      survey = nil
      cancelReady(reason: Self.corruptReason) { $0.flags.contains(.inScan) }
    }
    answerAllProgress()
  }

  /// A scan may have skipped events that a range compaction has removed.
  func cancelRangeCompacted() {
    for slot in ready where watchers[slot].next < rangeCompactedRevision(of: slot) {
      cancelCompacted(slot, of: stream(of: slot))
    }
  }

  static let corruptReason = "etcdserver: corrupt cluster"

  /// Must be called instead of `finish` when the scan will not be run because the member stops.
  package func abandonScan() {
    isScanning = false
  }

  /// Sends the recent blocks to the ready watches that these blocks can bring up to date.
  private func replayRecent() {
    guard !recent.isEmpty else { return }
    var from = Int64.max
    for slot in ready where watchers[slot].next > recent.after {
      // A replay would miss the previous pairs that the scan is loading, and take the watch out of that scan.
      guard !watchers[slot].flags.contains(.inScan) else { continue }
      watchers[slot].flags.insert(.inReplay)
      from = min(from, watchers[slot].next)
    }
    guard from != .max else { return }
    let through = recent.through
    for block in recent.since(from) { dispatch(block, above: from - 1, to: .inReplay) }
    settle(.inReplay, through: through)
    answerAllProgress()
  }

  /// A scan for the ready watches from `takeTurn` on, which begins at the first revision that any of them lacks.
  private func makeScan() -> EventScan {
    let oldest = takeTurn()
    var from = Int64.max
    var wantsPrevious = false
    for slot in ready where watchers[slot].next >= oldest {
      watchers[slot].flags.insert(.inScan)
      from = min(from, watchers[slot].next)
      wantsPrevious = wantsPrevious || watchers[slot].flags.contains(.previousPair)
    }
    var scan = EventScan(from: Revision(from), filter: scanFilter())
    scan.limits = limits.revision
    scan.wantsPreviousPairs = wantsPrevious
    isScanLoading = wantsPrevious && loadingScansLeft > 0
    if isScanLoading { loadingScansLeft -= 1 }
    scan.loadsPreviousPairs = isScanLoading
    if wantsPrevious, ready.count <= Self.filterSpansMax {
      // Previous pairs about double the events, and what no stream takes would be read again.
      let bufferBytes = ready.reduce(0) { max($0, output.bufferBytes(of: watchers[$1].token)) }
      scan.bytesMax = bufferBytes * 15 / 32
    }
    return scan
  }

  /// The spans of the watches in the scan; nil if they are too many for a filter.
  func scanFilter() -> [EventScan.Span]? {
    var spans: Set<Int32> = []
    for slot in ready where watchers[slot].flags.contains(.inScan) {
      spans.insert(watchers[slot].span)
      if spans.count > Self.filterSpansMax { return nil }
    }
    return spans.map(keys(of:))
  }

  func keys(of span: Int32) -> EventScan.Span {
    EventScan.Span(
      key: [UInt8](index.spans[span].keyBytes),
      end: [UInt8](index.spans[span].endBytes)
    )
  }

  /// The oldest revision that a watch in the next scan may lack. Scans serve all ready watches, so that those which are
  /// further behind reach the others and share their scans. But a long catch-up must not hold up a watch that is nearly
  /// current: after a few scans that left a watch unserved, one is for the newer half of the revisions.
  private func takeTurn() -> Int64 {
    guard distantScanCount >= Self.distantScansMax else { return .min }
    distantScanCount = 0
    let revisions = ready.lazy.map { self.watchers[$0].next }
    guard let oldest = revisions.min(), let newest = revisions.max() else { return .min }
    return newest - (newest - oldest) / 2
  }

  private static let distantScansMax = 3

  /// Up to this number of spans, the scan itself leaves out events that no watch wants.
  private static let filterSpansMax = 16

  /// Notes that the watches that still have `mark` were sent everything up to `revision`.
  func settle(_ mark: Watcher.Flags, through revision: Int64) {
    var position = ready.count - 1
    while position >= 0 {
      let slot = ready[position]
      if watchers[slot].flags.contains(mark) {
        watchers[slot].flags.remove(mark)
        noteSent(through: revision, to: slot)
      }
      position -= 1
    }
  }

  /// Notes that an unsynced watch was sent everything up to `revision`, which may make it synced.
  func noteSent(through revision: Int64, to slot: Int32) {
    watchers[slot].next = max(watchers[slot].next, revision + 1)
    let stream = stream(of: slot)
    stream.announced = max(stream.announced, revision)
    if watchers[slot].next > delivered { becomeSynced(slot) }
  }

  private func cancelReady(
    compacted: Int64 = 0,
    reason: String = "",
    where isOver: (Watcher) -> Bool
  ) {
    for slot in ready {
      let isOver = isOver(watchers[slot])
      watchers[slot].flags.remove(.inScan)
      if isOver {
        cancel(slot, of: stream(of: slot), compacted: compacted, reason: reason)
      }
    }
  }

  // MARK: Transitions between synced, unsynced and ready

  /// Marks a watch as lacking the events from `revision` on. It catches up only after `makeReady`.
  func becomeUnsynced(_ slot: Int32, at revision: Int64) {
    watchers[slot].next = revision
    watchers[slot].flags.subtract([.inScan, .inReplay, .future])
    if watchers[slot].flags.contains(.unsynced) {
      leaveReady(slot)
    } else {
      watchers[slot].flags.insert(.unsynced)
      stream(of: slot).unsyncedCount += 1
      counts.slowWatches += 1
    }
  }

  private func becomeSynced(_ slot: Int32) {
    leaveReady(slot)
    watchers[slot].flags.subtract([.unsynced, .inScan, .inReplay])
    stream(of: slot).unsyncedCount -= 1
    counts.slowWatches -= 1
  }

  func makeReady(_ slot: Int32) {
    guard watchers[slot].readyIndex == noIndex else { return }
    watchers[slot].readyIndex = Int32(ready.count)
    ready.append(slot)
    hasNewReady = true
  }

  func leaveReady(_ slot: Int32) {
    let position = watchers[slot].readyIndex
    guard position != noIndex else { return }
    watchers[slot].readyIndex = noIndex
    let last = ready.removeLast()
    guard last != slot else { return }
    ready[Int(position)] = last
    watchers[last].readyIndex = position
  }

  /// Arranges for `resume`. The end of a stream's transfers does that in any case.
  func awaitWritable(_ stream: WatchStream) {
    if stream.transfers.isEmpty { awaitOutput(stream) }
  }

  func awaitOutput(_ stream: WatchStream) {
    guard !stream.awaitsWritable else { return }
    stream.awaitsWritable = true
    output.notifyWhenWritable(stream.token)
  }
}
