import MartletBase

/// The part of a `StoreSummary` that describes the stored index.
struct IndexSummary: Equatable, Sendable {
  /// The index has an entry for every stored revision below this one, and no other. `.last` when it is complete.
  var end = ChangeRevision.first
  /// The sum of the blocks' terms, and the space that the blocks take (`RecordSpace`).
  var digest: UInt64 = 0
  var space = 0
  /// A damaged index is neither read nor changed. A defragmentation replaces it.
  var isDamaged = false

  var isComplete: Bool { end == .last && !isDamaged }
}

/// A block as it is stored.
struct StoredIndexBlock {
  /// The block holds the entries up to this revision that no earlier block holds.
  let bound: ChangeRevision
  /// Its contribution to the `IndexSummary`.
  let term: UInt64
  let space: Int

  init(bound: ChangeRevision, key: UnsafeRawBufferPointer, record: UnsafeRawBufferPointer) {
    self.bound = bound
    // The CRC of bytes that end with their own CRC is a constant.
    let digested = UnsafeRawBufferPointer(rebasing: record.dropLast(RecordHeader.checksumBytes))
    term = DigestTerm.ofChecksum(key: key, digested: digested)
    space = RecordSpace.bytes(ofValue: record.count)
  }
}
