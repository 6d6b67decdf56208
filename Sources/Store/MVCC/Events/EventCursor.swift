import MartletBase
import MartletStorage

/// The events of a large revision that one watch gets.
package struct EventSelection: Sendable {
  package let revision: LargeRevision
  /// No event outside these sub-revisions is selected.
  package let subs: ClosedRange<Int64>
  package let span: EventScan.Span
  package var hasPuts: Bool = true
  package var hasDeletes: Bool = true
  package var hasPreviousPairs: Bool = false

  package init(revision: LargeRevision, subs: ClosedRange<Int64>, span: EventScan.Span) {
    self.revision = revision
    self.subs = subs
    self.span = span
  }

  fileprivate func contains(_ isTombstone: Bool, _ encoded: UnsafeRawBufferPointer) -> Bool {
    guard isTombstone ? hasDeletes : hasPuts, let key = KeyValueBytes.key(of: encoded) else {
      return false
    }
    return span.contains(key)
  }
}

/// A position among selected events. It holds one batch of them, without their previous pairs. A copy advances independently.
struct EventCursor {
  /// Why `advance` has returned.
  enum Stop {
    /// The visitor has refused an event, which comes first the next time.
    case refused
    /// The step has done enough work.
    case paused
    case finished
  }

  private let selection: EventSelection
  private let batchBytes: Int
  /// The sub-revisions after the batch; nil if there are none.
  private var rest: ClosedRange<Int64>?
  private var batch: EventBlock?
  /// The previous change of each event of the batch, if previous pairs are selected.
  private var previous: [KeyChange?] = []
  /// The next event's index in the batch, and the offset of its frame.
  private var position: Int = 0
  private var offset: Int = 0
  /// The length of the last previous pair; large at first, so that few are requested before one is known.
  private var pairBytes: Int = .max

  /// A step reads about as many bytes as this number of batches has.
  private static let batchesPerStep: Int = 32
  /// Previous pairs of about this total size are requested from the disk together.
  private static let prefetchBytes: Int = 256 << 10

  init(_ selection: EventSelection, batchBytes: Int) {
    self.selection = selection
    self.batchBytes = batchBytes
    rest = selection.subs
  }

  /// Does one short step: calls `visit` with the next events and their previous pairs, until it returns false. Throws as
  /// `PinnedRevision.withContext` does, after which the cursor is useless.
  mutating func advance(
    _ store: Store,
    _ reader: StoreReader,
    _ visit: (EventFrame, _ previous: UnsafeRawBufferPointer?) -> Bool
  ) throws(StoreError) -> Stop {
    let revision: LargeRevision = selection.revision
    return try revision.read(store, reader) { () throws(StoreError) -> Stop in
      var bytesLeft: Int = Self.batchesPerStep * batchBytes
      while true {
        if let stop = try visitBatch(reader, &bytesLeft, visit) { return stop }
        guard let rest else { return .finished }
        guard bytesLeft > 0 else { return .paused }
        try readBatch(rest, store, reader)
        bytesLeft -= batchBytes
      }
    }
  }

  /// Returns nil at the end of the batch.
  private mutating func visitBatch(
    _ reader: StoreReader,
    _ bytesLeft: inout Int,
    _ visit: (EventFrame, UnsafeRawBufferPointer?) -> Bool
  ) throws(StoreError) -> Stop? {
    guard let batch, let base = batch.block.bytes.baseAddress else { return nil }
    defer { withExtendedLifetime(batch) {} }
    var prefetchedEnd: Int = position
    while position < batch.count {
      var pair: UnsafeRawBufferPointer?
      if selection.hasPreviousPairs, let change = previous[position] {
        guard bytesLeft > 0 else { return .paused }
        if position >= prefetchedEnd { prefetchedEnd = prefetch(reader) }
        let read: UnsafeRawBufferPointer = try reader.pair(change.main, change.sub)
        pairBytes = max(read.count, 1)
        bytesLeft -= read.count
        pair = read
      }
      let frame = EventFrame(base: base + offset)
      guard visit(frame, pair) else { return .refused }
      position += 1
      offset += EventBlock.frameBytes + frame.fieldBytes.count
    }
    return nil
  }

  /// Announces the reads of the next previous pairs, and returns the position after them.
  private func prefetch(_ reader: StoreReader) -> Int {
    let count: Int = min(Self.prefetchBytes / pairBytes + 1, PairLoader.batchPairsMax)
    let changes: ArraySlice<KeyChange?> = previous[position...].prefix(count)
    reader.prefetch(
      changes.compactMap { $0.map { ChangeRevision(main: $0.main, sub: Int64($0.sub)) } }
    )
    return changes.endIndex
  }

  private mutating func readBatch(
    _ subs: ClosedRange<Int64>,
    _ store: Store,
    _ reader: StoreReader
  ) throws(StoreError) {
    let revision: LargeRevision = selection.revision
    let part: RevisionPart = try revision.gather(
      subs,
      bytesMax: batchBytes,
      reader,
      where: selection.contains
    )
    batch = part.events
    rest = part.rest
    position = 0
    offset = 0
    previous.removeAll(keepingCapacity: true)
    guard selection.hasPreviousPairs else { return }
    store.lock.lockForReading()
    defer { store.lock.unlock() }
    part.events.forEachFrame { previous.append(revision.previousChange(of: $0.key, in: store)) }
  }
}
