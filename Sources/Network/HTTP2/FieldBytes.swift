internal import CMartletNghttp2

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

// The characters of header fields. Every request repeats its fields, so the usual characters are tested eight at a time.
extension UnsafeRawBufferPointer {
  /// Whether all bytes are tchar of RFC 9110 5.6.2, and none is an upper-case letter. The first must not be a colon.
  @inline(__always)
  var isFieldName: Bool {
    allBytesMatch { $0.bytes(from: "a", through: "z") | $0.bytes(from: "-", through: "-") }
      || nghttp2_check_header_name(baseAddress, count) != 0
  }

  /// Whether there are no control characters but tabs, and neither blanks nor tabs at either end.
  @inline(__always)
  var isFieldValue: Bool {
    guard let first, let last else { return true }
    guard first > 0x20, last > 0x20 else { return false }
    return allBytesMatch { $0.bytes(from: " ", through: "~") }
      || allSatisfy { $0 >= 0x20 && $0 != 0x7f || $0 == 0x09 }
  }

  var hasUpperCase: Bool { contains { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) } }

  /// Whether there are at least eight bytes, and `match` marks all bytes of all words. Two words may overlap.
  @inline(__always)
  private func allBytesMatch(_ match: (UInt64) -> UInt64) -> Bool {
    var offset: Int = count &- 8
    guard offset >= 0 else { return false }
    while match(loadUnaligned(fromByteOffset: offset, as: UInt64.self)) == .inEachByte(0x80) {
      if offset == 0 { return true }
      offset = Swift.max(offset &- 8, 0)
    }
    return false
  }

  @inline(__always)
  func isSame(as text: StaticString) -> Bool {
    guard count == text.utf8CodeUnitCount, let baseAddress else { return false }
    return memcmp(baseAddress, text.utf8Start, text.utf8CodeUnitCount) == 0
  }

  /// `text` must be in lower case.
  func isSameIgnoringCase(as text: StaticString) -> Bool {
    guard count == text.utf8CodeUnitCount else { return false }
    for index in 0..<count where self[index] | 0x20 != text.utf8Start[index] { return false }
    return true
  }
}

extension UInt64 {
  @inline(__always)
  fileprivate static func inEachByte(_ byte: UInt8) -> UInt64 {
    UInt64(byte) &* 0x0101_0101_0101_0101
  }

  /// Marks the bytes that lie in a range of ASCII characters with 0x80. A byte that is not ASCII is never marked, but may
  /// falsify the marks of others.
  @inline(__always)
  fileprivate func bytes(from first: Unicode.Scalar, through last: Unicode.Scalar) -> UInt64 {
    let reachesFirst: UInt64 = self &+ .inEachByte(0x80 - UInt8(ascii: first))
    let exceedsLast: UInt64 = self &+ .inEachByte(0x7f - UInt8(ascii: last))
    return reachesFirst & ~exceedsLast & ~self & .inEachByte(0x80)
  }
}
