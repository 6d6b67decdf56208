import CMartletSupport
package import MartletBase

/// The result of HashKV.
package struct RevisionHash: Equatable, Sendable {
  package var hash: UInt32
  /// The compacted revision; -1 when there was no compaction yet.
  package var compactRevision: Revision
  /// The last revision that the hash covers.
  package var hashRevision: Revision
  /// The store's revision, for the header.
  package var currentRevision: Revision

  package init(
    hash: UInt32,
    compactRevision: Revision,
    hashRevision: Revision,
    currentRevision: Revision
  ) {
    self.hash = hash
    self.compactRevision = compactRevision
    self.hashRevision = hashRevision
    self.currentRevision = currentRevision
  }
}

extension Store {
  /// The hash of the history up to `revision` (0: up to the newest), equal to that of etcd 3.4 for
  /// the same history. Any thread; takes long.
  ///
  /// CRC32C over "key" and then, in order, each revision and its stored pair; at or below the
  /// compacted revision, only of pairs that still exist at `revision`.
  /// Throws `.compacted` for a revision below the compacted one, `.futureRevision`, `.corrupt`, and
  /// `.unreadable` once `isCancelled` returns true.
  package func hashKV(
    revision: Revision,
    reader: StoreReader,
    isCancelled: () -> Bool = { false }
  ) throws(StoreError) -> RevisionHash {
    try withReadContext(reader) { context throws(StoreError) in
      if revision.rawValue > 0 && revision.rawValue < context.compacted { throw .compacted }
      if revision.rawValue > context.revision { throw .futureRevision }
      let wanted = revision.rawValue > 0 ? revision.rawValue : context.revision
      let ranges = rangeCompactions.all
      // Members that have not applied a range's first compaction yet still hash its history.
      if revision.rawValue > 0,
        ranges.contains(where: { wanted < $0.revision || wanted <= $0.firstAppliedAt })
      {
        throw .compacted
      }
      // With no pair left at `wanted`, etcd counts all that compaction keeps.
      let hasLive = { () -> Bool in
        _ = context.resolve(.all, at: wanted, limit: 1, continuing: false)
        return reader.chunkCount > 0
      }()
      let keptAt = hasLive ? wanted : context.compacted
      var hasher = RevisionHasher()
      try hasher.run(context, upTo: wanted, isCancelled: isCancelled) { revision, encoded in
        context.isKept(revision, encoded, at: keptAt, ranges, hashedAt: wanted)
      }
      return RevisionHash(
        hash: hasher.hash,
        compactRevision: Revision(context.compacted),
        hashRevision: Revision(wanted),
        currentRevision: Revision(context.revision)
      )
    }
  }

  /// The hash of the whole history that compaction keeps. Any thread; takes long.
  package func hash(reader: StoreReader) throws(StoreError) -> (hash: UInt32, Revision) {
    try withReadContext(reader) { context throws(StoreError) in
      var hasher = RevisionHasher()
      let ranges = rangeCompactions.all
      try hasher.run(context, upTo: context.revision, isCancelled: { false }) { revision, encoded in
        context.isKept(revision, encoded, at: context.compacted, ranges, hashedAt: context.revision)
      }
      return (hasher.hash, Revision(context.revision))
    }
  }
}

extension ReadContext {
  /// Whether a stored revision is hashed: always above the compacted revision, and otherwise if it
  /// is its key's current change at main revision `keptAt`. Of `ranges`, only the pairs that exist
  /// at `hashedAt` count, so that the hash does not depend on how far these are compacted.
  fileprivate func isKept(
    _ revision: ChangeRevision,
    _ encoded: UnsafeRawBufferPointer,
    at keptAt: Int64,
    _ ranges: [RangeCompaction],
    hashedAt: Int64
  ) -> Bool {
    if revision.main > compacted, ranges.isEmpty { return true }
    guard let key = KeyValueBytes.key(of: encoded) else { return false }
    let isInRange = ranges.contains { $0.contains(key) }
    if revision.main > compacted, !isInRange { return true }
    guard let change = withIndex({ $0.change(of: key, at: isInRange ? hashedAt : keptAt) })
    else { return false }
    return change.main == revision.main && Int64(change.sub) == revision.sub
  }
}

/// CRC32C over revisions in the form in which etcd's backend stores them.
private struct RevisionHasher {
  private(set) var hash: UInt32

  init() {
    hash = Array("key".utf8).withUnsafeBytes { martlet_crc32c(0, $0.baseAddress, $0.count) }
  }

  mutating func run(
    _ context: ReadContext,
    upTo revision: Int64,
    isCancelled: () -> Bool,
    where isIncluded: (ChangeRevision, UnsafeRawBufferPointer) -> Bool
  ) throws(StoreError) {
    var hash = hash
    try context.reader.scan(through: revision) { revision, isTombstone, encoded in
      if isIncluded(revision, encoded) { Self.add(revision, isTombstone, encoded, to: &hash) }
      return !isCancelled()
    }
    if isCancelled() { throw .unreadable }
    self.hash = hash
  }

  /// main and sub as 8 bytes each, big endian, with "_" between; "t" after them for a tombstone.
  private static func add(
    _ revision: ChangeRevision,
    _ isTombstone: Bool,
    _ encoded: UnsafeRawBufferPointer,
    to hash: inout UInt32
  ) {
    withUnsafeTemporaryAllocation(byteCount: 18, alignment: 8) { key in
      key.storeBytes(of: revision.main.bigEndian, as: Int64.self)
      key.storeBytes(of: UInt8(ascii: "_"), toByteOffset: 8, as: UInt8.self)
      key.storeBytes(of: revision.sub.bigEndian, toByteOffset: 9, as: Int64.self)
      key.storeBytes(of: UInt8(ascii: "t"), toByteOffset: 17, as: UInt8.self)
      hash = martlet_crc32c(hash, key.baseAddress, isTombstone ? 18 : 17)
    }
    hash = martlet_crc32c(hash, encoded.baseAddress, encoded.count)
  }
}
