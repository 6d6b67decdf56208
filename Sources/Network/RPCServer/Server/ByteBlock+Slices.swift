package import MartletBase

extension ByteBlock {
  /// `part` as a slice of this block; nil if it lies elsewhere.
  package func slice(_ part: UnsafeRawBufferPointer) -> SharedBytes? {
    let offset = Int(bitPattern: part.baseAddress) &- Int(bitPattern: bytes.baseAddress)
    guard offset >= 0, offset <= count - part.count else { return nil }
    return SharedBytes(self, offset..<offset + part.count)
  }
}
