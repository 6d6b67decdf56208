// Packing, which moves records, separators and leaves out of sparse pages after a compaction has removed keys.
//
// It needs the store's lock for writing, like any change. Readers keep no pointer into the index when they release the lock. Runs
// of tombstones do, so the records whose keys they may have borrowed stay in place.
extension KeyIndex {
  /// Whether packing could free memory.
  package var isSparse: Bool { slab.isSparse }

  /// Begins a pass, which ends when `packStep` returns false. The index may change between its steps.
  package func beginPacking() {
    slab.beginPacking()
  }

  /// Moves about `workMax` blocks. Keys that were deleted at main revision `borrowedSince` or later keep their addresses. Returns
  /// whether the pass has further steps.
  package func packStep(workMax: Int, borrowedSince: Int64) -> Bool {
    lastPut = nil
    defer { publishMemory() }
    return slab.packStep(workMax: workMax) { block, kind in
      switch kind {
      case .record: !KeyRecord(block: block).mayBeBorrowed(since: borrowedSince)
      case .separator: true
      // The parent of a leaf is found by one of its keys.
      case .leaf: IndexNode(base: block).count > 0 || block == root.base
      }
    } didMove: { old, new, kind in
      switch kind {
      case .record: replace(KeyRecord(block: old), with: KeyRecord(block: new))
      case .separator: replace(KeyPointer(separator: old), with: KeyPointer(separator: new))
      case .leaf: replace(IndexNode(base: old), with: IndexNode(base: new))
      }
    }
  }

  private func replace(_ record: KeyRecord, with copy: KeyRecord) {
    let (leaf, position, isEqual) = seek(record.key)
    precondition(
      isEqual && leaf.keys[position].start == record.pointer.start,
      "a moved record is not in the index"
    )
    leaf.keys[position] = copy.pointer
  }

  private func replace(_ separator: KeyPointer, with copy: KeyPointer) {
    var node: IndexNode = root
    while !node.isLeaf {
      let child: Int = node.childPosition(separator.bytes)
      if child > 0, node.keys[child - 1].start == separator.start {
        node.keys[child - 1] = copy
        return
      }
      node = node.children[child]
    }
    preconditionFailure("a moved separator is not in the index")
  }

  private func replace(_ leaf: IndexNode, with copy: IndexNode) {
    guard leaf != root else {
      root = copy
      return
    }
    let found: IndexNode = descend(leaf.keys[0].bytes).leaf
    precondition(found == leaf, "a moved leaf is not in the index")
    pathNodes[pathCount - 1].children[pathChildren[pathCount - 1]] = copy
    copy.previous?.next = copy
    copy.next?.previous = copy
  }
}

extension KeyRecord {
  /// Whether the key may have been deleted at main revision `revision` or later. No compaction may have passed that revision.
  fileprivate func mayBeBorrowed(since revision: Int64) -> Bool {
    guard isLive else { return modMain >= revision }
    // If a txn deletes a key and puts it again, a compaction at that very revision drops the tombstone.
    return createMain == revision || (createMain > revision && history != nil)
  }
}
