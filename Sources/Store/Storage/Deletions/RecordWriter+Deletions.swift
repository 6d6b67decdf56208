import CMartletGuardedLMDB
import MartletBase

extension RecordWriter {
  mutating func carryOut(_ plan: DeletionPlan) throws(StorageError) {
    summary.subtract(plan.retainedShare)
    // The lists come first, because the index merges blocks differently if they have one.
    for block in plan.blocks {
      if case .hide = block.action {
        try hide(block, retaining: plan.retained)
      } else if !block.list.revisions.isEmpty {
        summary.hiddenCount -= block.list.revisions.count
        try remove(named: NamedKey.deletionList(block.list.bound))
      }
    }
    for block in plan.blocks {
      var erased = block.list
      switch block.action {
      case .hide: continue
      case .erase:
        for revision in block.list.revisions { try eraseHidden(revision) }
        for revision in block.deleted { try removeRecord(revision) }
      case .pack(let range): try pack(range, of: block)
      }
      erased.add(block.deleted)
      for revision in erased.revisions { try index?.set(revision, to: nil) }
    }
  }

  /// Removes a record and its entry. Does nothing if the revision is not stored. It must not be hidden.
  mutating func remove(_ revision: ChangeRevision) throws(StorageError) {
    if try removeRecord(revision) { try index?.set(revision, to: nil) }
  }

  private mutating func hide(
    _ block: DeletionPlan.Block,
    retaining retained: DeletionList
  ) throws(StorageError) {
    var stored: [ChangeRevision] = []
    for revision in block.deleted {
      if retained.contains(revision) {
        noteDeletion(of: revision)
      } else {
        guard try removeRecord(revision) else { continue }
      }
      stored.append(revision)
    }
    guard !stored.isEmpty else { return }
    var list = block.list
    list.add(stored)
    summary.hiddenCount += stored.count
    var content = ByteWriter()
    list.encode(into: &content)
    try write(named: NamedKey.deletionList(list.bound), content.bytes)
  }

  /// Takes all records of a block out of their leaves, and inserts the remaining ones again. LMDB would leave their pages a quarter full.
  private mutating func pack(
    _ range: ClosedRange<ChangeRevision>,
    of block: DeletionPlan.Block
  ) throws(StorageError) {
    var lifted = ByteWriter()
    var pieces: [(key: Range<Int>, value: Range<Int>, beginsLeaf: Bool)] = []
    var room = 0
    var deleted = block.deleted[...]
    var isFound = try RevisionKey(range.lowerBound).withBytes(cursor.seek)
    while isFound, let revision = RevisionKey.revision(ofPiece: cursor.key),
      range.contains(revision)
    {
      while let next = deleted.first, next < revision { deleted.removeFirst() }
      if deleted.first == revision {
        try removePiece(of: revision)
      } else if block.list.contains(revision) {
        try cursor.delete()
      } else if cursor.valueBytes <= RecordSpace.sharedValueBytesMax {
        let key = lifted.count..<lifted.count + cursor.key.count
        lifted.append(cursor.key)
        try cursor.appendValue(to: &lifted)
        let bytes = RecordSpace.leafBytes(keyBytes: key.count, valueBytes: cursor.valueBytes)
        pieces.append((key, key.upperBound..<lifted.count, bytes > room))
        room = (bytes > room ? RecordSpace.leafBytesMax : room) - bytes
        try cursor.delete()
      } else {
        room -= RecordSpace.referenceBytes
        isFound = try cursor.move(MDB_NEXT)
        continue
      }
      isFound = try cursor.seek(cursor.key)
    }
    // A full leaf that LMDB splits loses a node, or half of them. Placeholders of half a page create all leaves first, so that the
    // records then fill them without a split.
    try [UInt8](repeating: 0, count: RecordSpace.sharedValueBytesMax - 1).withBytes {
      placeholder throws(StorageError) in
      for piece in pieces where piece.beginsLeaf {
        try cursor.put(UnsafeRawBufferPointer(rebasing: lifted.bytes[piece.key]), placeholder)
      }
    }
    for piece in pieces {
      try cursor.put(
        UnsafeRawBufferPointer(rebasing: lifted.bytes[piece.key]),
        UnsafeRawBufferPointer(rebasing: lifted.bytes[piece.value])
      )
    }
  }

  /// The summary does not count the record any more, which may also have been erased already.
  private func eraseHidden(_ revision: ChangeRevision) throws(StorageError) {
    for number in 0...UInt8.max {
      guard try RevisionKey(revision).withBytes(piece: number, cursor.find) else { return }
      try cursor.delete()
    }
  }

  /// Returns false if the revision is not stored.
  @discardableResult
  private mutating func removeRecord(_ revision: ChangeRevision) throws(StorageError) -> Bool {
    for number in 0...UInt8.max {
      guard try RevisionKey(revision).withBytes(piece: number, cursor.find) else {
        return number > 0
      }
      let isLast = cursor.valueBytes < RecordSpace.pieceBytes
      try removePiece(of: revision)
      if isLast { break }
    }
    return true
  }

  /// Removes the piece at the cursor's position. It is not verified, but damage to the lengths that are taken from it leaves the
  /// digest wrong.
  private mutating func removePiece(of revision: ChangeRevision) throws(StorageError) {
    let isFirst = cursor.key.count == RevisionKey.byteCount
    if isFirst { noteDeletion(of: revision) }
    let (term, digested) = try records.digestTerm()
    var share = RecordShare(
      digest: term,
      storedSpace: RecordSpace.bytes(ofValue: cursor.valueBytes)
    )
    if isFirst {
      guard let (header, _) = RecordHeader.decode(digested, for: nil) else {
        throw .corrupt(path: codec.path, reason: "revision \(revision) is malformed")
      }
      share.plainSpace = RecordSpace.bytes(ofPair: header.contentBytes)
    }
    summary.subtract(share)
    try cursor.delete()
  }

  private mutating func noteDeletion(of revision: ChangeRevision) {
    codec.cache.remove(revision)
    summary.highestDeleted = max(summary.highestDeleted, revision)
  }
}
