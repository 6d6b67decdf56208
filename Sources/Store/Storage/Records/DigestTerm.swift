/// How a key and its stored value become a term of the digests in a `StoreSummary`.
package enum DigestTerm {
  /// The function is not linear, so no checksum within a record can cancel the rest.
  @inline(__always)
  static func of(key: UnsafeRawBufferPointer, digested: UnsafeRawBufferPointer) -> UInt64 {
    add(digested, to: add(key, to: UInt64(digested.count << 16 | key.count)))
  }

  /// The term of a piece of a change.
  @inline(__always)
  static func of(key: UnsafeRawBufferPointer, piece: UnsafeRawBufferPointer) -> UInt64 {
    of(
      key: key,
      digested: UnsafeRawBufferPointer(rebasing: piece.prefix(StoreSummary.digestedBytes))
    )
  }

  /// The term of a block of the index. It is made from a CRC, which is faster for long values.
  package static func ofChecksum(
    key: UnsafeRawBufferPointer,
    digested: UnsafeRawBufferPointer
  ) -> UInt64 {
    mix(UInt64(checksum(key: key, digested)))
  }

  @inline(__always)
  private static func add(_ bytes: UnsafeRawBufferPointer, to start: UInt64) -> UInt64 {
    var state = start
    var offset = 0
    while offset + 8 <= bytes.count {
      let word = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
      state = mix(state ^ UInt64(littleEndian: word))
      offset += 8
    }
    guard offset < bytes.count else { return state }
    for index in offset..<bytes.count { state ^= UInt64(bytes[index]) << (8 * (index - offset)) }
    return mix(state)
  }

  /// One step of SplitMix64.
  @inline(__always)
  private static func mix(_ value: UInt64) -> UInt64 {
    var mixed = value &+ 0x9e37_79b9_7f4a_7c15
    mixed = (mixed ^ mixed >> 30) &* 0xbf58_476d_1ce4_e5b9
    mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
    return mixed ^ mixed >> 31
  }
}
