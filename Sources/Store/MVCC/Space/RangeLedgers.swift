import MartletBase
import MartletProto
import MartletStorage

/// The ledgers of the key ranges whose history can be compacted separately: the prefixes with a limit of bytes, and the ranges that
/// were compacted before. A change counts in every range that contains its key. Guarded like the store's `SpaceLedger`.
final class RangeLedgers {
  struct Range: Hashable {
    let key: [UInt8]
    let end: [UInt8]

    func encloses(_ other: Range) -> Bool {
      !other.key.lexicographicallyPrecedes(key) && !end.lexicographicallyPrecedes(other.end)
    }
  }

  struct Entry {
    let range: Range
    /// Its sums start at zero, whatever was live then. Only their differences have a meaning.
    let ledger: SpaceLedger
    /// The limit of bytes; 0 if the range has none.
    let bytesMax: Int
    /// The position of the nearest earlier range that contains `range.key`; -1 if there is none.
    fileprivate var parent: Int = -1
  }

  /// In the order of their first keys, and the wider before the narrower.
  private(set) var entries: [Entry] = []
  /// The history of all ranges that have a limit.
  private(set) var limitedHistory = Footprint()

  /// Returns nil if there is no range. Keeps the ledgers of `previous`, and calls `makeLedger` for the other ranges.
  init?(
    _ table: LimitTable,
    _ compactions: [RangeCompaction],
    previous: RangeLedgers?,
    makeLedger: (Range) -> SpaceLedger
  ) {
    var limits: [Range: Int] = [:]
    for compaction in compactions { limits[compaction.range] = 0 }
    for limit in table.limits where limit.bytes > 0 {
      // A prefix without an end, such as the empty one, cannot be compacted separately.
      let end: [UInt8] = RangeEnd.ofPrefix(limit.name)
      if end != RangeEnd.none { limits[Range(key: limit.name, end: end)] = Int(limit.bytes) }
    }
    guard !limits.isEmpty else { return nil }
    let sorted = limits.sorted {
      $0.key.key == $1.key.key
        ? $1.key.end.lexicographicallyPrecedes($0.key.end)
        : $0.key.key.lexicographicallyPrecedes($1.key.key)
    }
    for (range, bytesMax) in sorted {
      let ledger: SpaceLedger = previous?[range] ?? makeLedger(range)
      let parent: Int = range.key.withUnsafeBytes { containing($0, from: entries.count - 1) }
      entries.append(Entry(range: range, ledger: ledger, bytesMax: bytesMax, parent: parent))
    }
    sumLimitedHistory()
  }

  subscript(range: Range) -> SpaceLedger? {
    var position: Int = range.key.withUnsafeBytes { lastStarting(atOrBefore: $0) }
    while position >= 0, entries[position].range != range { position = entries[position].parent }
    return position >= 0 ? entries[position].ledger : nil
  }

  /// The position of the nearest range with a limit around the one at `position`.
  func limitedParent(of position: Int) -> Int? {
    var parent: Int = entries[position].parent
    while parent >= 0, entries[parent].bytesMax == 0 { parent = entries[parent].parent }
    return parent >= 0 ? parent : nil
  }

  /// Calls `add` with the ledger of each range that contains `key`.
  @inline(__always)
  func note(changeOf key: UnsafeRawBufferPointer, _ add: (SpaceLedger) -> Void) {
    var position: Int = containing(key, from: lastStarting(atOrBefore: key))
    var limitedGrowth = Footprint()
    while position >= 0 {
      let ledger: SpaceLedger = entries[position].ledger
      let before: Footprint = ledger.history
      add(ledger)
      if entries[position].bytesMax > 0 { limitedGrowth = ledger.history - before }
      position = containing(key, from: entries[position].parent)
    }
    limitedHistory += limitedGrowth
  }

  /// Notes a compaction of all keys.
  func compact(at revision: Int64) {
    for entry in entries { entry.ledger.compact(at: revision) }
    sumLimitedHistory()
  }

  /// Notes the compaction of one range, also in `whole`, the ledger of all keys.
  func compact(_ range: Range, at revision: Int64, within whole: SpaceLedger) {
    guard let ledger = self[range] else { return }
    whole.remove(historyOf: ledger, through: revision)
    for entry in entries where entry.range != range && entry.range.encloses(range) {
      entry.ledger.remove(historyOf: ledger, through: revision)
    }
    for entry in entries where range.encloses(entry.range) { entry.ledger.compact(at: revision) }
    sumLimitedHistory()
  }

  private func sumLimitedHistory() {
    limitedHistory = Footprint()
    for position in entries.indices
    where entries[position].bytesMax > 0 && limitedParent(of: position) == nil {
      limitedHistory += entries[position].ledger.history
    }
  }

  private func lastStarting(atOrBefore key: UnsafeRawBufferPointer) -> Int {
    var low: Int = 0
    var high: Int = entries.count
    while low < high {
      let middle: Int = (low + high) / 2
      let order: Int = entries[middle].range.key.withUnsafeBytes { compareKeys($0, key) }
      if order <= 0 { low = middle + 1 } else { high = middle }
    }
    return low - 1
  }

  /// The range at `start`, which does not begin after `key`, or the nearest of its parents that contains `key`; -1 if none does.
  private func containing(_ key: UnsafeRawBufferPointer, from start: Int) -> Int {
    var position: Int = start
    while position >= 0, entries[position].range.end.withUnsafeBytes({ compareKeys(key, $0) >= 0 })
    {
      position = entries[position].parent
    }
    return position
  }
}

extension RangeCompaction {
  var range: RangeLedgers.Range { RangeLedgers.Range(key: key, end: end) }
}
