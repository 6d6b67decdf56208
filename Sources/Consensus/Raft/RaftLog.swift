import DequeModule
package import MartletBase

/// The part of the log that is in memory, and how far the log is written, committed and applied.
///
/// At any time `offset <= committed <= lastIndex`, `durable <= handedOut <= lastIndex` and
/// `applied <= applying <= min(settled, durable)`, except that `applied` and `applying` stay below
/// `offset` while a snapshot is being installed.
package struct RaftLog: Sendable {
  /// The entries after `offset`, in order, without gaps. A payload that is in `packed` is empty here.
  private var entries: Deque<Entry>
  private var packed = PackedPayloads()

  /// The last entry that is not in memory any more, and its term. Zero at the log's beginning.
  package private(set) var offset: LogIndex
  package private(set) var offsetTerm: Term

  /// The last entry known to be committed.
  package private(set) var committed: LogIndex

  /// The last entry that was handed out to be applied.
  package private(set) var applying: LogIndex

  /// The last entry that the owner reported as applied.
  package private(set) var applied: LogIndex

  /// The last entry of this log that the owner's disk holds.
  package private(set) var durable: LogIndex

  /// The last entry that was handed out to be written.
  package private(set) var handedOut: LogIndex

  /// Writes under way, oldest first. A truncation lowers their `lastIndex`: when such a write
  /// completes it proves nothing about entries that were replaced since.
  private var writes: Deque<Write> = []

  private struct Write {
    var sequence: UInt64
    var lastIndex: LogIndex
  }

  /// The committed changes of the membership that the commit index on the disk does not cover yet, oldest first, each with
  /// the write that will cover it once that was handed out.
  private var unsettledChanges: [(index: LogIndex, sequence: UInt64?)] = []

  /// Creates a log whose entries are all durable.
  package init(
    offset: LogIndex = .zero,
    offsetTerm: Term = .zero,
    entries: [Entry] = [],
    committed: LogIndex = .zero,
    applied: LogIndex = .zero
  ) {
    self.entries = Deque(entries)
    self.offset = offset
    self.offsetTerm = offsetTerm
    self.committed = committed
    self.applied = applied
    applying = applied
    durable = offset + UInt64(entries.count)
    handedOut = durable
  }

  package var firstIndex: LogIndex { offset + 1 }
  package var lastIndex: LogIndex { offset + UInt64(entries.count) }
  package var lastTerm: Term { entries.last?.term ?? offsetTerm }

  /// The commit index that may take effect, here or at a follower. It ends before a change of the membership until the
  /// commit of that change is durable. Otherwise a restart could bring back the old membership, whose quorum may need a member
  /// that has learned of its removal and stopped for good.
  package var settled: LogIndex { unsettledChanges.first.map { $0.index - 1 } ?? committed }

  /// The last entry that may be handed out to be applied: settled, and durable here, so that the
  /// state machine never knows more than the log.
  package var applicable: LogIndex { min(settled, durable) }

  /// The entry's term; nil when the log does not know it.
  package func term(at index: LogIndex) -> Term? {
    if index > offset, index <= lastIndex { return entries[position(index)].term }
    return index == offset ? offsetTerm : nil
  }

  private func position(_ index: LogIndex) -> Int { Int(index.rawValue - offset.rawValue - 1) }

  @inline(__always)
  private func size(at position: Int) -> Int {
    let index: LogIndex = offset + UInt64(position + 1)
    return entries[position].size + (index > packed.last ? 0 : packed.length(at: index))
  }

  /// Whether a log that ends with (`index`, `term`) holds everything that this one may have
  /// committed.
  package func isUpToDate(index: LogIndex, term: Term) -> Bool {
    term > lastTerm || (term == lastTerm && index >= lastIndex)
  }

  /// The highest index not above `index` whose term is not above `term`, and its term: the last place
  /// where a log with `term` at `index` can agree with this one. If that place is before the part in
  /// memory, the term is zero.
  package func agreement(notAbove index: LogIndex, _ term: Term) -> (LogIndex, Term) {
    guard index >= offset else { return (index, .zero) }
    // Terms never fall along the log: search for the first that is too high.
    var low = 0
    var high = Int(min(index, lastIndex).rawValue - offset.rawValue)
    while low < high {
      let middle = (low + high) / 2
      if entries[middle].term <= term { low = middle + 1 } else { high = middle }
    }
    if low > 0 { return (offset + UInt64(low), entries[low - 1].term) }
    if offsetTerm <= term || offset == .zero { return (offset, offsetTerm) }
    return (offset - 1, .zero)
  }
}

// Reading
extension RaftLog {
  /// The entries after `index` through `end`, but only as many as have a total size of at most
  /// `bytesMax`, and at least one.
  package func slice(after index: LogIndex, through end: LogIndex, bytesMax: Int) -> [Entry] {
    precondition(
      index >= offset && end <= lastIndex,
      "\(index)...\(end) of \(offset)...\(lastIndex)"
    )
    guard index < end else { return [] }
    let start = position(index + 1)
    var count = Int(end - index)
    if bytesMax < Int.max {
      var bytes = size(at: start)
      var fitting = 1
      while fitting < count {
        bytes += size(at: start + fitting)
        if bytes > bytesMax { break }
        fitting += 1
      }
      count = fitting
    }
    var slice: [Entry] = []
    slice.reserveCapacity(count)
    for position in start..<start + count { slice.append(entries[position]) }
    if index < packed.last { packed.restore(&slice) }
    return slice
  }

  /// The total size of the entries after `index` through `end`.
  package func size(after index: LogIndex, through end: LogIndex) -> Int {
    precondition(index >= offset && end <= lastIndex)
    var bytes = 0
    for position in Int(index - offset)..<Int(end - offset) { bytes += size(at: position) }
    return bytes
  }

  /// The index of the last change of the membership after `index` through `end`; nil when there is
  /// none.
  package func lastConfiguration(after index: LogIndex, through end: LogIndex) -> LogIndex? {
    let floor = max(index, offset)
    guard floor < end else { return nil }
    var position = Int(end - offset)
    let stop = Int(floor - offset)
    while position > stop {
      position -= 1
      if entries[position].payload.isConfiguration { return offset + UInt64(position + 1) }
    }
    return nil
  }
}

// Writing
extension RaftLog {
  /// Adds one entry at the end.
  package mutating func append(term: Term, _ payload: Payload) {
    entries.append(Entry(term: term, index: lastIndex + 1, payload: payload))
  }

  /// Adds entries with the given contents at the end.
  package mutating func append(term: Term, _ payloads: [SharedBytes]) {
    var index = lastIndex.rawValue
    for bytes in payloads {
      index += 1
      entries.append(Entry(term: term, index: LogIndex(index), payload: .normal(bytes)))
    }
  }

  /// Takes over a leader's entries, which follow an entry that both logs agree on.
  ///
  /// Entries that the log has already are kept; from the first one that differs, the log's entries are
  /// replaced. Throws `conflictsWithCommitted`, changing nothing, where that would replace a committed
  /// entry.
  package mutating func merge(_ new: [Entry]) throws(RaftError) {
    var known = 0
    while known < new.count, term(at: new[known].index) == new[known].term { known += 1 }
    guard known < new.count else { return }
    let index = new[known].index
    if index <= committed { throw .conflictsWithCommitted }
    if index <= lastIndex { truncate(from: index) }
    precondition(index == lastIndex + 1)
    entries.append(contentsOf: new[known...])
  }

  private mutating func truncate(from index: LogIndex) {
    entries.removeLast(Int(lastIndex - index) + 1)
    forgetWrites(after: index - 1)
  }

  private mutating func forgetWrites(after index: LogIndex) {
    handedOut = min(handedOut, index)
    durable = min(durable, index)
    for position in writes.indices {
      writes[position].lastIndex = min(writes[position].lastIndex, index)
    }
  }

  /// Replaces the whole log by a snapshot.
  package mutating func reset(to snapshot: LogMark) {
    precondition(snapshot.index > committed)
    entries.removeAll()
    packed = PackedPayloads()
    unsettledChanges.removeAll()
    forgetWrites(after: .zero)
    offset = snapshot.index
    offsetTerm = snapshot.term
    committed = snapshot.index
    handedOut = snapshot.index
  }

  /// Reverses a compaction. `older` are consecutive entries that end at `offset`, and follow one of `previousTerm`.
  mutating func prepend(_ older: [Entry], previousTerm: Term) {
    entries.prepend(contentsOf: older)
    offset = LogIndex(offset.rawValue - UInt64(older.count))
    offsetTerm = previousTerm
  }

  /// Drops entries through `index`, which must be applied, from memory.
  /// Returns their size.
  @discardableResult
  package mutating func compact(through index: LogIndex) -> Int {
    guard index > offset else { return 0 }
    precondition(index <= applied, "compaction through \(index), applied is \(applied)")
    offsetTerm = term(at: index) ?? offsetTerm
    let bytes = size(after: offset, through: index)
    entries.removeFirst(Int(index - offset))
    packed.remove(through: index)
    offset = index
    return bytes
  }

  /// Compresses the oldest entries that are not compressed yet, at most through `index`, which must be applied. Returns their size: at
  /// least `runBytes`, or 0 if there are too few.
  package mutating func pack(through index: LogIndex, runBytes: Int) -> Int {
    precondition(index <= applied, "packing through \(index), applied is \(applied)")
    let start: LogIndex = max(offset, packed.last)
    var end: LogIndex = start
    var bytes: Int = 0
    while bytes < max(runBytes, 1) {
      guard end < index else { return 0 }
      end = end + 1
      bytes += entries[position(end)].size
    }
    guard packed.append(slice(after: start, through: end, bytesMax: .max)) else { return bytes }
    for place in position(start + 1)...position(end) {
      if case .normal = entries[place].payload { entries[place].payload = .normal(SharedBytes()) }
    }
    return bytes
  }

  /// Whether reading the entry may need a decompression.
  func isPacked(_ index: LogIndex) -> Bool { index <= packed.last }

  /// The bytes that the payloads of all entries take in memory.
  package var payloadBytes: Int { entries.reduce(packed.byteCount) { $0 + $1.payload.size } }
}

// Progress
extension RaftLog {
  /// Raises the committed index.
  package mutating func commit(through index: LogIndex) {
    precondition(index <= lastIndex, "commit of \(index), the log ends at \(lastIndex)")
    while committed < index {
      committed = committed + 1
      if entries[position(committed)].payload.isConfiguration {
        unsettledChanges.append((committed, nil))
      }
    }
  }

  /// Notes that write number `sequence` has the commit index. Returns whether it must be synced for that reason.
  mutating func handOutCommit(sequence: UInt64) -> Bool {
    guard let first = unsettledChanges.firstIndex(where: { $0.sequence == nil }) else {
      return false
    }
    for place in first..<unsettledChanges.count { unsettledChanges[place].sequence = sequence }
    return true
  }

  /// Returns the entries that were not handed out to be written before, and notes their write as number
  /// `sequence`.
  package mutating func handOut(sequence: UInt64) -> [Entry] {
    let new = slice(after: max(handedOut, offset), through: lastIndex, bytesMax: .max)
    handedOut = lastIndex
    writes.append(Write(sequence: sequence, lastIndex: lastIndex))
    return new
  }

  /// Notes that everything handed out under `sequence` or before is durable.
  package mutating func persisted(through sequence: UInt64) {
    while let write = writes.first, write.sequence <= sequence {
      durable = max(durable, write.lastIndex)
      writes.removeFirst()
    }
    while let write = unsettledChanges.first?.sequence, write <= sequence {
      unsettledChanges.removeFirst()
    }
  }

  /// Returns the next entries to apply and counts them as handed out. At least one, if there is any,
  /// and otherwise at most `bytesMax` in total.
  package mutating func takeApplicable(bytesMax: Int) -> [Entry] {
    guard applying < applicable else { return [] }
    let taken = slice(after: applying, through: applicable, bytesMax: bytesMax)
    applying = applying + UInt64(taken.count)
    return taken
  }

  /// Notes that entries through `index` are applied.
  package mutating func applied(through index: LogIndex) {
    precondition(index <= applying, "applied \(index), only \(applying) was handed out")
    applied = max(applied, index)
  }

  /// Notes that the state machine was replaced by a snapshot at `index`.
  package mutating func installed(at index: LogIndex) {
    applied = max(applied, index)
    applying = max(applying, index)
  }
}

// Invariants
extension RaftLog {
  /// Describes a broken invariant; nil if there is none.
  func findFault() -> String? {
    let last: LogIndex = lastIndex
    guard offset <= committed, committed <= last, durable <= handedOut, handedOut <= last,
      applied <= applying, applying <= settled, settled <= committed,
      // The write of a snapshot's mark resets `durable`, and may end after the installation.
      applying <= durable || durable == .zero
    else {
      return "the log \(offset)...\(last) is applied to \(applied) and \(applying), committed to "
        + "\(settled) and \(committed), and written to \(durable) and \(handedOut)"
    }
    if let write = writes.last, write.lastIndex > handedOut {
      return "a write covers entry \(write.lastIndex), which was truncated"
    }
    guard let first = entries.first, let newest = entries.last else { return nil }
    if first.index != firstIndex || newest.index != last { return "the log has a gap" }
    return offsetTerm <= first.term && first.term <= newest.term ? nil : "the log's terms decrease"
  }
}
