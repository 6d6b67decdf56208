import MartletBase
package import MartletStorage

/// A store's in-memory state apart from its memtables, rebuilt from the stored data.
package final class StoreContent: Sendable {
  // Safe to share: its creator hands it over and does not access it again.
  nonisolated(unsafe) let index: KeyIndex
  nonisolated(unsafe) let space: SpaceLedger
  nonisolated(unsafe) let origins: OriginTable
  nonisolated(unsafe) let prefixes: PrefixLedger?
  let limits: LimitTable
  let state: StoredState
  let ranges: [RangeCompaction]

  init(
    _ index: KeyIndex,
    _ space: SpaceLedger,
    _ origins: OriginTable,
    _ state: StoredState,
    _ ranges: [RangeCompaction],
    _ limits: LimitTable,
    _ prefixes: PrefixLedger?
  ) {
    self.limits = limits
    self.prefixes = prefixes
    self.ranges = ranges
    self.index = index
    self.space = space
    self.origins = origins
    self.state = state
  }

  /// Reads the stored index of `storage` or else all its revisions, and tells `leases`, which must know its leases already, the keys
  /// that hang on them.
  ///
  /// - Throws: `StorageError` when reading fails, `.corrupt` included.
  package convenience init(
    reading storage: any RevisionStorage,
    leases: (any LeaseTable)?
  ) throws(StorageError) {
    let indexed = try Self.readIndex(of: storage, leases: leases)
    let builder =
      if let indexed { indexed } else { try Self.readRevisions(of: storage, leases: leases) }
    let content = builder.finish()
    self.init(
      content.index,
      content.space,
      content.origins,
      content.state,
      content.ranges,
      content.limits,
      content.prefixes
    )
  }

  /// Nil if there is no stored index, or it is damaged.
  private static func readIndex(
    of storage: any RevisionStorage,
    leases: (any LeaseTable)?
  ) throws(StorageError) -> Builder? {
    guard storage.startsFromIndex else { return nil }
    let builder = try Builder(reading: storage, leases: leases)
    do throws(StorageError) {
      try storage.scanIndex { entries throws(StorageError) in
        for entry in entries { try builder.add(entry) }
      }
      return builder
    } catch {
      guard error.isDamage else { throw error }
      builder.discard()
      return nil
    }
  }

  private static func readRevisions(
    of storage: any RevisionStorage,
    leases: (any LeaseTable)?
  ) throws(StorageError) -> Builder {
    let builder = try Builder(reading: storage, leases: leases)
    var failure: StorageError?
    try storage.scanAll { revision, isTombstone, encoded in
      do throws(StorageError) {
        try builder.add(revision, isTombstone: isTombstone, encoded)
        return true
      } catch {
        failure = error
        return false
      }
    }
    if let failure { throw failure }
    return builder
  }
}
