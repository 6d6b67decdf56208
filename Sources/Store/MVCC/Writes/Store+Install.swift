package import MartletStorage
import Synchronization

// Installation of a snapshot, which replaces the whole state.
extension Store {
  /// Replaces the state by that of the copy at `path`, from which `content` was read and which is
  /// consumed. Apply thread, between batches.
  ///
  /// Reads in progress are retried automatically on the new state. `hidden` runs while no reader
  /// sees the new state yet. Recorded events that were not taken are dropped, so watchers must
  /// catch up from the history.
  ///
  /// Without `content`, the old index is freed first, and the new one is read from the file while all readers wait. That is for a
  /// member whose memory cannot hold both.
  ///
  /// Throws when the file cannot be put in place or read; the store must not be used any more then.
  package func install(
    _ content: StoreContent?,
    from path: String,
    hidden: () -> Void
  ) throws(StorageError) {
    let oldKeyCount: Int = statistics.keys
    // Freeing a large index takes a while: not under the lock, if that can be avoided.
    var old: KeyIndex? = content == nil ? nil : index
    var failure: StorageError?
    try storage.install(from: path) { replace in
      lock.lockForWriting()
      defer { lock.unlock() }
      // Incremented first, so that a reader that sees any of the new state also sees the new
      // generation.
      generation.add(1, ordering: .sequentiallyConsistent)
      replace()
      keyLoan.take()?.end()
      hidden()
      do throws(StorageError) {
        if let content { adopt(content) } else { adopt(try readContentInPlaceOfIndex()) }
      } catch {
        damage.halt(error)
        failure = error
      }
    }
    if let failure { throw failure }
    _ = old.take()
    noteFreed(bytes: oldKeyCount * Self.indexBytesPerKey)
  }

  private func readContentInPlaceOfIndex() throws(StorageError) -> StoreContent {
    index = KeyIndex()
    Heap.shrink()
    // The entries that follow the snapshot arrive at once, and need the memory of the builder's buffers.
    defer { Heap.shrink() }
    return try StoreContent(reading: storage.base, leases: leases)
  }

  /// The lock must be held.
  private func adopt(_ content: StoreContent) {
    index = content.index
    space = content.space
    origins = content.origins
    if let prefixes { content.prefixes?.takeRejections(from: prefixes) }
    prefixes = content.prefixes
    limits.replace(with: content.limits)
    current = content.state.current
    compacted = content.state.compacted
    compactedChanges?.revision = content.state.compacted - 1
    stateHash = content.state.stateHash
    replaceRangeCompactions(with: content.ranges)
    compactionFinished.store(content.state.compactionFinished, ordering: .releasing)
    events.removeAll()
    eventsAfter = current
    publish()
  }

  /// Updates the values that readers load without the lock. The lock must be held.
  func publish() {
    storage.noteActiveBytes()
    statistics.keyGauge.store(index.liveCount, ordering: .relaxed)
    noteSpace()
    publishedCurrent.store(current, ordering: .releasing)
    publishedCompacted.store(compacted, ordering: .releasing)
  }
}
