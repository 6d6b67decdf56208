import MartletBase
import MartletStorage

/// A revision whose events are too many to be in memory together, so that watches read them in pieces.
///
/// It delays compaction until it is released or `Store.revokePins` is called. Several threads may read it at once.
package final class LargeRevision: Sendable {
  package let main: Int64
  /// The revision before `main` if previous pairs are available, otherwise `main`.
  private let oldest: Int64
  private let pin: RevisionPin
  private let generation: Int
  /// The range compactions whose removal of previous pairs may be in progress, which the pin does not stop.
  private let compactedRanges: [RangeCompaction]

  /// The store's lock must be held.
  fileprivate init(_ main: Int64, withPreviousPairs: Bool, of store: Store) {
    self.main = main
    oldest = withPreviousPairs ? max(main - 1, store.compacted) : main
    pin = RevisionPin(oldest, in: store.pins)
    generation = store.generation
    compactedRanges = store.rangeCompactions.all.filter { $0.revision >= main }
  }

  /// Runs one step of a read. Throws as `PinnedRevision.withContext` does.
  func read<Result>(
    _ store: Store,
    _ reader: StoreReader,
    _ body: () throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    let pinned = PinnedRevision(oldest, current: main, of: store, generation: generation, pin: pin)
    return try pinned.withContext(reader) { _ throws(StoreError) in try body() }
  }

  /// Where a key's previous pair is stored; nil if it had none, or that is compacted. The result is the same for as long as
  /// the revision can be read. The store's lock must be held.
  func previousChange(of key: UnsafeRawBufferPointer, in store: Store) -> KeyChange? {
    guard oldest < main, !compactedRanges.contains(where: { $0.contains(key) }) else { return nil }
    return store.index.change(of: key, at: oldest)
  }

  /// Gathers the wanted events among the first changes of `subs`, until it has examined about `bytesMax` bytes. Within `read`.
  func gather(
    _ subs: ClosedRange<Int64>,
    bytesMax: Int,
    _ reader: StoreReader,
    where isWanted: (_ isTombstone: Bool, _ encoded: UnsafeRawBufferPointer) -> Bool
  ) throws(StoreError) -> RevisionPart {
    var found = EventWriter(bytesMax: .max)
    var examinedBytes: Int = 0
    var rest: ClosedRange<Int64>?
    let first = ChangeRevision(main: main, sub: subs.lowerBound)
    let last = ChangeRevision(main: main, sub: subs.upperBound)
    try reader.scan(from: first, through: last) { revision, isTombstone, encoded in
      guard examinedBytes < bytesMax else {
        rest = revision.sub...subs.upperBound
        return false
      }
      examinedBytes += EventBlock.frameBytes + encoded.count
      if isWanted(isTombstone, encoded) {
        found.append(revision, isTombstone: isTombstone, encoded: encoded)
      }
      return true
    }
    return RevisionPart(events: found.take(after: main - 1, through: main), rest: rest)
  }
}

/// Consecutive events of a large revision.
package struct RevisionPart: Sendable {
  /// Unlike other blocks, it has only some of its revision's events.
  package let events: EventBlock
  /// The sub-revisions that follow; nil after the last part.
  package let rest: ClosedRange<Int64>?
}

extension Store {
  /// Pins a revision for reading its events in pieces; nil if it is compacted. Any thread but the apply thread.
  package func pinEvents(of main: Int64, withPreviousPairs: Bool) -> LargeRevision? {
    lock.lockForReading()
    defer { lock.unlock() }
    guard main >= compacted else { return nil }
    return LargeRevision(main, withPreviousPairs: withPreviousPairs, of: self)
  }
}
