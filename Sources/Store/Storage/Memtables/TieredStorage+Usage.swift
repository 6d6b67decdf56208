import Synchronization

// The size of the data, calculated so that nothing is counted twice while it moves from memory to the file.
extension TieredStorage {
  /// The bytes held in each place.
  struct Usage {
    /// The store below, as of the last change to it that finished.
    var flushed = 0
    var sealed = 0
    var active = 0
  }

  /// Bytes of all data: `bytesInUse` of the store below, and the memtables that have not been flushed to
  /// it. It falls when compacted revisions have been deleted. Any thread may read it.
  package var bytesInUse: Int { inUse.load(ordering: .relaxed) }

  /// Records the size of the active memtable. Only the writer may call it, after each batch.
  package func noteActiveBytes() {
    let bytes = activeBytes
    noteUsage { $0.active = bytes }
  }

  /// Records the size of the store below after a change that did not involve memtables.
  func noteFlushed() {
    noteUsage { $0.flushed = base.bytesInUse }
  }

  func noteUsage(_ change: (inout Usage) -> Void) {
    usage.withLock { usage in
      change(&usage)
      inUse.store(usage.flushed + usage.sealed + usage.active, ordering: .relaxed)
    }
  }
}
