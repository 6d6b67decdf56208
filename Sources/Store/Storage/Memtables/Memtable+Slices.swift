import MartletBase

// The walk over a memtable's revisions in order, whole or in the pieces of a flush.
extension Memtable {
  /// The place of a revision: its entry, and its offset if that is a run.
  struct Position: Equatable {
    var index: Int = 0
    var offset: Int = 0
  }

  /// The revisions of a sealed table from `start` up to, but not including, `end`.
  struct Slice {
    let table: Memtable
    let start: Position
    let end: Position

    var first: ChangeRevision { table.revision(at: start) }
    var isLast: Bool { end.index == table.count }
  }

  /// All revisions of a sealed table that is not empty.
  var whole: Slice {
    Slice(table: self, start: Position(), end: Position(index: count))
  }

  /// The revisions of a sealed table from `start` on, up to the one with which they reach `bytesMax`.
  func slice(from start: Position, bytesMax: Int) -> Slice {
    var end = start
    var bytes = 0
    while end.index < count, bytes < bytesMax {
      let entry = entry(at: end.index)
      let run = entry.run
      bytes += Self.entryBytes + (run?.encodedBytes(at: end.offset) ?? entry.value.bytes.count)
      end.offset += 1
      if end.offset == run?.count ?? 1 { end = Position(index: end.index + 1) }
    }
    return Slice(table: self, start: start, end: end)
  }

  private func revision(at position: Position) -> ChangeRevision {
    let entry = entry(at: position.index)
    return entry.run?.revision(at: position.offset) ?? entry.revision
  }

  /// The place of the first revision that is not below `revision`, among the first `count` entries.
  private func position(from revision: ChangeRevision, count: Int) -> Position {
    let index = (0..<count).partitionPoint { entry(at: $0).revision >= revision }
    guard index > 0, let run = entry(at: index - 1).run else { return Position(index: index) }
    let offset = run.offset(from: revision)
    return offset < run.count ? Position(index: index - 1, offset: offset) : Position(index: index)
  }

  /// Visits the revisions from `start` up to `end`, until `visit` returns false. A value is valid during the call.
  ///
  /// Returns false if it has met a run whose keys an install has freed.
  @inline(__always)
  func forEach<Failure: Error>(
    from start: Position,
    to end: Position,
    _ visit: (ChangeRevision, RevisionValue) throws(Failure) -> Bool
  ) throws(Failure) -> Bool {
    for index in start.index..<(end.offset > 0 ? end.index + 1 : end.index) {
      let entry = entry(at: index)
      guard let run = entry.run else {
        guard try visit(entry.revision, entry.value) else { return true }
        continue
      }
      let firstOffset = index == start.index ? start.offset : 0
      let endOffset = index == end.index ? end.offset : run.count
      switch try run.forEach(at: firstOffset..<endOffset, visit) {
      case .complete: continue
      case .stopped: return true
      case .loanEnded: return false
      }
    }
    return true
  }

  /// Visits the revisions published at this moment, from `first` to `last`, both included. Returns false when
  /// the visitor stopped. Throws `cancelled` if an install has freed the keys of a run.
  func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    let count = self.count
    var isStopped = false
    let start: Position = position(from: first, count: count)
    let hadKeys: Bool = forEach(from: start, to: Position(index: count)) { revision, value in
      guard revision <= last else { return false }
      isStopped = !visit(revision, value.tombstone, value.bytes)
      return !isStopped
    }
    guard hadKeys else { throw .cancelled }
    return !isStopped
  }
}
