import DequeModule
import MartletBase
package import MartletMVCC

// The catch-up of unsynced watches, from the recent blocks or from scans of the store.
extension WatchHub {
  /// Serves unsynced watches from the recent blocks, and returns the scan of the store that the others need.
  /// Run the scan on any thread, and pass its outcome to `finish`. Nil when there is nothing to read or a
  /// scan is in progress.
  ///
  /// Call this after every other call to the hub. It costs nothing if no watch became ready since the last
  /// time.
  package func nextWork() -> EventScan? {
    defer { assert(findFault() == nil, findFault() ?? "") }
    guard catchUp.takeChange() else { return nil }
    replayRecent()
    guard !scans.isScanning, var scan = scans.begin(for: catchUp.ready, in: table) else {
      return nil
    }
    scan.limits = limits.revision
    guard scan.part == nil else { return scan }
    previousPairs.prepare(&scan)
    if scan.wantsPreviousPairs, catchUp.ready.count <= ScanSchedule.filterSpansMax {
      // Previous pairs about double the events, and events that no stream can take would be read again.
      let bufferBytes = catchUp.ready.reduce(0) { max($0, output.bufferBytes(of: table[$1].token)) }
      scan.bytesMax = bufferBytes * 15 / 32
    }
    return scan
  }

  /// Takes the outcome of the scan that `nextWork` returned. Pass the failure `.unreadable` only after a
  /// pause, because `nextWork` returns the same scan again at once.
  package func finish(_ outcome: EventScan.Outcome) {
    precondition(scans.isScanning, "no scan is in progress")
    scans.end()
    catchUp.noteEndOfScan()
    previousPairs.noteEndOfScan()
    switch outcome {
    case .events(let block):
      cancelRangeCompacted()
      scans.noteScanned(through: block.through.rawValue, for: catchUp.ready, in: table)
      previousPairs.withScannedPairs { dispatch(block, above: block.after.rawValue, to: .inScan) }
      settle(.inScan, through: block.through.rawValue)
    case .large(let revision):
      scans.beginSurvey(of: revision, for: catchUp.ready, in: table)
    case .part(let part):
      finish(part)
    case .compacted(let revision):
      cancelReady(compacted: revision.rawValue) { $0.next < revision.rawValue }
    case .failed(.unreadable), .failed(.compacted):
      // The watches stay ready, and the next scan tries again.
      scans.abandonSurvey()
    case .failed:
      scans.abandonSurvey()
      cancelReady(reason: Self.corruptReason) { $0.flags.contains(.inScan) }
    }
    answerAllProgress()
  }

  /// Adds a part to the survey of a large revision. After the last, each watch either gets a transfer or has passed the revision.
  private func finish(_ part: RevisionPart) {
    forEachSpan(of: part.events, above: part.events.after.rawValue) { span, firstHit in
      scans.addToSurvey(span, from: firstHit, in: hits)
    }
    guard let survey = scans.endPart(before: part.rest) else { return }
    cancelRangeCompacted()
    for slot in catchUp.ready where table[slot].flags.contains(.inScan) {
      guard let extent = survey.extents[table[slot].span] else { continue }
      beginTransfer(of: survey.revision, extent, to: slot)
    }
    settle(.inScan, through: survey.revision.main)
  }

  /// Cancels the ready watches that lack events which a range compaction has removed. A scan does not notice these.
  private func cancelRangeCompacted() {
    for slot in catchUp.ready where table[slot].next < rangeCompactedRevision(of: slot) {
      cancelCompacted(slot, of: table.stream(of: slot))
    }
  }

  static let corruptReason = "etcdserver: corrupt cluster"

  /// Must be called instead of `finish` when the scan will not be run because the member stops.
  package func abandonScan() {
    scans.end()
  }

  /// Sends the recent blocks to the ready watches that these blocks can bring up to date.
  private func replayRecent() {
    guard !catchUp.recent.isEmpty else { return }
    var from = Int64.max
    for slot in catchUp.ready where table[slot].next > catchUp.recent.after {
      // A replay would miss the previous pairs that the scan is loading, and take the watch out of that scan.
      guard !table[slot].flags.contains(.inScan) else { continue }
      table[slot].flags.insert(.inReplay)
      from = min(from, table[slot].next)
    }
    guard from != .max else { return }
    let through = catchUp.recent.through
    for block in catchUp.recent.since(from) {
      dispatch(block, above: from - 1, to: .inReplay)
      // No stream takes more, and each further block would visit all its watches in vain.
      if catchUp.ready.isEmpty { break }
    }
    settle(.inReplay, through: through)
    answerAllProgress()
  }

  /// Notes that the watches that still have `mark` were sent everything up to `revision`.
  private func settle(_ mark: Watcher.Flags, through revision: Int64) {
    var position = catchUp.ready.count - 1
    while position >= 0 {
      let slot = catchUp.ready[position]
      if table[slot].flags.contains(mark) {
        table[slot].flags.remove(mark)
        noteSent(through: revision, to: slot)
      }
      position -= 1
    }
  }

  /// Notes that an unsynced watch was sent everything up to `revision`, which may make it synced.
  func noteSent(through revision: Int64, to slot: Int32) {
    table[slot].next = max(table[slot].next, revision + 1)
    let stream = table.stream(of: slot)
    stream.announced = max(stream.announced, revision)
    if table[slot].next > delivered { catchUp.remove(slot, in: table) }
  }

  private func cancelReady(
    compacted: Int64 = 0,
    reason: String = "",
    where isOver: (Watcher) -> Bool
  ) {
    for slot in catchUp.ready {
      let isOver = isOver(table[slot])
      table[slot].flags.remove(.inScan)
      if isOver {
        cancel(slot, of: table.stream(of: slot), compacted: compacted, reason: reason)
      }
    }
  }
}
