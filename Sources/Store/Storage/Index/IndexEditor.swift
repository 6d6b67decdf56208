import MartletBase

/// Adds and removes entries of the stored index in one write transaction.
///
/// It takes one block at a time out of the file, and copies its entries to a new block while it passes them. Changes in ascending
/// order therefore rewrite each block once. Any other order is correct, but slower.
final class IndexEditor {
  private var summary: IndexSummary
  private let cursor: LMDBCursor
  private let blocks: IndexCursor
  private let encoder: RecordEncoder
  private let blockBytes: Int
  /// The bound of the block that was taken; nil while there is none.
  private var bound: ChangeRevision?
  /// How many of that block's entries have been copied or removed.
  private var passedCount = 0
  /// The lowest revision that can still be changed in this pass.
  private var floor = ChangeRevision.first
  private var edited = IndexBlockWriter()

  init(
    _ summary: IndexSummary,
    _ cursor: LMDBCursor,
    _ environment: LMDBEnvironment,
    _ encoder: RecordEncoder
  ) {
    self.summary = summary
    self.cursor = cursor
    self.encoder = encoder
    blocks = IndexCursor(cursor, environment)
    blockBytes = environment.indexBlockBytes
  }

  /// Notes that a revision was written, or removed if `value` is nil. Moves the cursor.
  func set(_ revision: ChangeRevision, to value: RevisionValue?) throws(StorageError) {
    guard revision < summary.end, try advance(to: revision), let value else { return }
    try splitIfFull()
    edited.append(revision, value)
    floor = revision.successor
  }

  /// Makes the index cover the revisions below `end`. The caller must `set` those that are stored.
  func extend(to end: ChangeRevision) {
    summary.end = end
  }

  /// Writes the last block that was changed. Moves the cursor.
  func finish() throws(StorageError) -> IndexSummary {
    if try mergeIfSmall() { try close() }
    return summary
  }

  /// Passes the entries up to `revision`, and drops its own. Returns false if the index is damaged.
  private func advance(to revision: ChangeRevision) throws(StorageError) -> Bool {
    guard !summary.isDamaged else { return false }
    if let bound, revision < floor || revision > bound {
      guard try mergeIfSmall() else { return false }
      if revision < floor || revision > self.bound ?? bound { try close() }
    }
    if bound == nil {
      guard try take(holding: revision) else { return false }
      floor = revision
    }
    try copy(below: revision)
    if passedCount < blocks.entries.count, blocks.entries[passedCount].revision == revision {
      passedCount += 1
    }
    return true
  }

  /// Continues with the next block if less than half of the current one is left. Returns false if the index is damaged.
  private func mergeIfSmall() throws(StorageError) -> Bool {
    guard let bound else { return true }
    try copy(below: .last)
    guard bound != .last, (1..<blockBytes / 2).contains(edited.content.count) else { return true }
    return try take(holding: bound.successor)
  }

  /// Removes a block from the file, to be copied, unless it cannot be merged with the current one. Returns false if it is damaged.
  private func take(holding revision: ChangeRevision) throws(StorageError) -> Bool {
    guard try blocks.seek(revision) else {
      bound = .last
      passedCount = blocks.entries.count
      return true
    }
    guard let block = try blocks.read() else {
      summary.isDamaged = true
      bound = nil
      return false
    }
    // A deletion list belongs to one block, so that block must not be split.
    if edited.content.count > 0,
      edited.content.count + blocks.contentBytes >= blockBytes
    {
      if try NamedKey.deletionList(block.bound).withBytes(cursor.find) {
        passedCount = blocks.entries.count
        return true
      }
      _ = try blocks.seek(revision)
    }
    try cursor.delete()
    summary.digest &-= block.term
    summary.space -= block.space
    bound = block.bound
    passedCount = 0
    return true
  }

  private func copy(below revision: ChangeRevision) throws(StorageError) {
    while passedCount < blocks.entries.count, blocks.entries[passedCount].revision < revision {
      try splitIfFull()
      edited.append(blocks.entries[passedCount])
      floor = max(floor, edited.last.successor)
      passedCount += 1
    }
  }

  @inline(__always)
  private func splitIfFull() throws(StorageError) {
    if edited.content.count >= blockBytes { try put(bound: edited.last) }
  }

  private func close() throws(StorageError) {
    guard let bound else { return }
    try copy(below: .last)
    if edited.content.count > 0 { try put(bound: bound) }
    self.bound = nil
  }

  private func put(bound: ChangeRevision) throws(StorageError) {
    let entryCount: Int = edited.entryCount
    try NamedKey.indexBlock(bound, entryCount: entryCount).withBytes { key throws(StorageError) in
      let record = encoder.encode(compressing: edited.content.bytes, key: key)
      try cursor.put(key, record)
      let block = StoredIndexBlock(bound: bound, key: key, record: record)
      summary.digest &+= block.term
      summary.space += block.space
    }
    edited.removeAll()
  }
}
