import MartletStorage

/// The fields of the summary in a file of format 2 or 3 that verify its records.
struct OldSummary {
  let namedDigest: UInt64
  let revisionDigest: UInt64
  let plainSpace: Int
  let storedSpace: Int

  /// Without and with an index.
  private static let byteCounts: [Int] = [9 * 8, 14 * 8]
  /// How many bytes of a change's piece enter the digest.
  private static let digestedBytes: Int = 16

  init?(decoding bytes: UnsafeRawBufferPointer) {
    guard Self.byteCounts.contains(bytes.count) else { return nil }
    func word(_ index: Int) -> UInt64 {
      UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: index * 8, as: UInt64.self))
    }
    namedDigest = word(1)
    revisionDigest = word(2)
    plainSpace = Int(truncatingIfNeeded: word(3))
    storedSpace = Int(truncatingIfNeeded: word(4))
  }

  /// A named key's share of `namedDigest`.
  static func term(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> UInt64 {
    DigestTerm.ofChecksum(key: key, digested: value)
  }

  /// A piece's share of `revisionDigest`.
  static func term(key: UnsafeRawBufferPointer, piece: UnsafeRawBufferPointer) -> UInt64 {
    term(key: key, value: UnsafeRawBufferPointer(rebasing: piece.prefix(digestedBytes)))
  }
}
