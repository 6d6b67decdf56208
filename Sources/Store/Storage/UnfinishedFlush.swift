package import MartletBase

/// What a transaction does to the mark of an unfinished flush.
///
/// A flush that is too large for one transaction is committed in pieces, and its metadata with the last one. Until then, the mark
/// names its first revision. The revisions from there on are not part of the store, because the metadata describes the state
/// before them: scans and exports omit them, and opening the store for writing discards them. The log still has their entries.
package enum FlushMark: Equatable, Sendable {
  case set(ChangeRevision)
  case remove
}

extension RevisionStorage {
  /// Removes the pieces of a flush that a crash has interrupted. The mark goes last, so this can be interrupted too. Call it before
  /// any other commit.
  package func discardUnfinishedFlush(countMax: Int = 10_000) throws(StorageError) {
    guard var next = try unfinishedFlush() else { return }
    while true {
      let revisions: [ChangeRevision] = try revisions(from: next, countMax: countMax)
      var batch = RevisionBatch(deletions: revisions[...])
      if revisions.isEmpty { batch.mark = .remove }
      try commitUsingReserve(batch)
      dropResidentPages()
      guard let last = revisions.last else { return }
      next = last.successor
    }
  }

  private func revisions(
    from first: ChangeRevision,
    countMax: Int
  ) throws(StorageError) -> [ChangeRevision] {
    let reader = makeReader()
    try reader.begin()
    defer { reader.end() }
    var found: [ChangeRevision] = []
    while found.count < countMax,
      let revision = try reader.revision(from: found.last?.successor ?? first)
    {
      found.append(revision)
    }
    return found
  }

  /// A full disk is the likeliest reason for a flush to have stopped between two pieces.
  private func commitUsingReserve(_ batch: RevisionBatch) throws(StorageError) {
    while true {
      do throws(StorageError) {
        return try commit(batch)
      } catch {
        guard case .diskFull = error, releaseReserve(bytes: 1 << 20) else { throw error }
      }
    }
  }
}

extension ChangeRevision {
  /// The highest revision below this one.
  package var predecessor: ChangeRevision {
    sub > 0 ? ChangeRevision(main: main, sub: sub - 1) : ChangeRevision(main: main - 1, sub: .max)
  }
}
