#if canImport(Glibc)
public import Glibc
#elseif canImport(Musl)
public import Musl
#else
public import Darwin
#endif

extension UnsafeRawBufferPointer {
  /// Whether both hold the same bytes.
  @inlinable
  package func isEqual(to other: UnsafeRawBufferPointer) -> Bool {
    guard count == other.count else { return false }
    guard count > 0, let mine = baseAddress, let theirs = other.baseAddress else { return true }
    return memcmp(mine, theirs, count) == 0
  }

  /// Whether these are the ASCII bytes of `text`. Inlined, the comparison with a literal takes a few instructions.
  @inlinable
  @inline(__always)
  package func isEqual(to text: StaticString) -> Bool {
    count == text.utf8CodeUnitCount && (isEmpty || hasPrefix(text))
  }

  @inlinable
  @inline(__always)
  package func hasPrefix(_ text: StaticString) -> Bool {
    guard count >= text.utf8CodeUnitCount, let mine = baseAddress else { return false }
    return memcmp(mine, text.utf8Start, text.utf8CodeUnitCount) == 0
  }
}

extension String {
  @inlinable
  package init(_ bytes: UnsafeRawBufferPointer) {
    self.init(decoding: bytes, as: UTF8.self)
  }
}
