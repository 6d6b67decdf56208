import MartletBase

/// The summary of all records that a file stores, so that a missing or outdated one is
/// noticed.
struct StoreSummary: Equatable, Sendable {
  /// How many bytes of a revision's value enter the digest: enough for its lengths.
  static let digestedBytes = 16
  private static let wordCount = 9
  private static let indexWordCount = 5

  /// Counts the commits.
  var sequence: UInt64 = 0
  /// The sums of the terms (`DigestTerm`) over the named keys other than the summary's own and the index's, and over the revisions and their pieces.
  var namedDigest: UInt64 = 0
  var revisionDigest: UInt64 = 0
  /// The space that the revisions would take without compression and checksums, and the space that they take (`RecordSpace`).
  var plainSpace = 0
  var storedSpace = 0
  /// The highest revision that was ever written, and the highest that was ever deleted; `.first` for none.
  var lastWritten = ChangeRevision.first
  var highestDeleted = ChangeRevision.first
  /// Only a large file has one.
  var index: IndexSummary?
  /// The number of revisions in all deletion lists. The digest and the space of the revisions exclude them.
  var hiddenCount = 0
  /// The space of the keys in `namedDigest`. It is not stored, but counted when the file is opened.
  var namedSpace = 0

  /// About the size that a defragmentation would leave. Branches take one page in a hundred.
  var defragmentedBytes: Int {
    let leaves: Int = storedSpace + namedSpace + (index?.space ?? 0)
    return leaves + leaves / 100 + 3 * RecordSpace.pageBytes
  }

  init() {}

  init?(decoding bytes: UnsafeRawBufferPointer) {
    let hasHidden = bytes.count == (Self.wordCount + Self.indexWordCount + 1) * 8
    let hasIndex = hasHidden || bytes.count == (Self.wordCount + Self.indexWordCount) * 8
    guard hasIndex || bytes.count == Self.wordCount * 8 else { return nil }
    func word<Word: FixedWidthInteger & BitwiseCopyable>(_ index: Int) -> Word {
      Word(littleEndian: bytes.loadUnaligned(fromByteOffset: index * 8, as: Word.self))
    }
    sequence = word(0)
    namedDigest = word(1)
    revisionDigest = word(2)
    plainSpace = word(3)
    storedSpace = word(4)
    lastWritten = ChangeRevision(main: word(5), sub: word(6))
    highestDeleted = ChangeRevision(main: word(7), sub: word(8))
    guard hasIndex else { return }
    index = IndexSummary(
      end: ChangeRevision(main: word(9), sub: word(10)),
      digest: word(11),
      space: word(12),
      isDamaged: word(13) as UInt64 != 0
    )
    if hasHidden { hiddenCount = word(14) }
  }

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: Self.wordCount * 8)
    for word in [sequence, namedDigest, revisionDigest] {
      writer.append(integer: word.littleEndian)
    }
    for word in [plainSpace, storedSpace] { writer.append(integer: Int64(word).littleEndian) }
    for word in [lastWritten.main, lastWritten.sub, highestDeleted.main, highestDeleted.sub] {
      writer.append(integer: word.littleEndian)
    }
    if let index {
      let digest = Int64(bitPattern: index.digest)
      for word in [
        index.end.main, index.end.sub, digest, Int64(index.space), index.isDamaged ? 1 : 0,
      ] {
        writer.append(integer: word.littleEndian)
      }
      if hiddenCount != 0 { writer.append(integer: Int64(hiddenCount).littleEndian) }
    }
    return [UInt8](writer.bytes)
  }

  mutating func subtract(_ share: RecordShare) {
    revisionDigest &-= share.digest
    storedSpace -= share.storedSpace
    plainSpace -= share.plainSpace
  }

  /// How much of a stored value of `count` bytes enters the digest. Revisions never change, but other values do.
  @inline(__always)
  static func digestedBytes(of count: Int, under key: UnsafeRawBufferPointer) -> Int {
    RevisionKey.isInRange(key) ? min(count, digestedBytes) : count
  }

  /// Whether `revision` must exist, but a scan from `first` has only reached `reached`.
  @inline(__always)
  func lacks(
    _ revision: ChangeRevision,
    from first: ChangeRevision,
    reached: ChangeRevision?
  ) -> Bool {
    revision > highestDeleted && revision >= first && (reached ?? .first) < revision
  }
}

/// What some records contribute to a `StoreSummary`.
struct RecordShare {
  var digest: UInt64 = 0
  var storedSpace = 0
  var plainSpace = 0

  mutating func add(
    _ record: UnsafeRawBufferPointer,
    of change: StoredChange
  ) {
    plainSpace += RecordSpace.bytes(ofPair: change.header.contentBytes)
    try? RevisionKey(change.revision).forEachPiece(of: record) { key, piece in
      digest &+= DigestTerm.of(key: key, piece: piece)
      storedSpace += RecordSpace.bytes(ofValue: piece.count)
    }
  }
}
