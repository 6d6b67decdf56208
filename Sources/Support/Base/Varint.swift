/// Reads the variable-length integers of protobuf, which `ByteWriter.append(varint:)` writes.
@usableFromInline
package enum Varint {
  /// The length of the largest 64-bit number.
  @inlinable
  package static var bytesMax: Int { 10 }

  /// Reads the number at `offset`, and advances `offset` past every byte that it has read, also after a failure.
  ///
  /// Returns nil if `bytes` ends within the number, or if the number has more bytes than `bitsMax` bits need. Bits beyond
  /// the 64th are dropped.
  @inlinable
  @inline(__always)
  package static func read(
    _ bytes: UnsafeRawBufferPointer,
    at offset: inout Int,
    bitsMax: UInt64 = 64
  ) -> UInt64? {
    var value: UInt64 = 0
    var shift: UInt64 = 0
    while offset < bytes.count, shift < bitsMax {
      let byte = bytes[offset]
      offset += 1
      value |= UInt64(byte & 0x7f) << shift
      if byte < 0x80 { return value }
      shift += 7
    }
    return nil
  }
}
