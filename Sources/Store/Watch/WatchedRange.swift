import MartletBase
import MartletMVCC

#if canImport(Glibc)
import Glibc
#endif

/// A watched span of keys, as a record of the index.
struct WatchedRange: BitwiseCopyable {
  /// The bytes of the key, directly followed by those of the end.
  var key: UnsafeMutableRawPointer?
  var keyCount: UInt32
  var endCount: UInt32
  /// The hash of a single key, or the priority of a range in the treap.
  var hash: UInt32
  // Links in the treap, for ranges only.
  var left = noIndex
  var right = noIndex
  /// The range in this subtree, itself included, that ends last.
  var farthest = noIndex
  /// The first watch of the span.
  var head = noIndex
  // The first and last event of the current block for this span, as hits of `BlockMatcher`; `noIndex`
  // between blocks.
  var firstHit = noIndex
  var lastHit = noIndex

  init(copying key: UnsafeRawBufferPointer, _ end: UnsafeRawBufferPointer, hash: UInt32) {
    let count = max(key.count + end.count, 1)
    guard let memory = malloc(count) else { preconditionFailure("out of memory") }
    if let base = key.baseAddress { memory.copyMemory(from: base, byteCount: key.count) }
    if let base = end.baseAddress {
      (memory + key.count).copyMemory(from: base, byteCount: end.count)
    }
    self.key = memory
    keyCount = UInt32(key.count)
    endCount = UInt32(end.count)
    self.hash = hash
  }

  /// The memory of the span in bytes, including the overhead of the allocator and the tables.
  var byteCount: Int {
    MemoryLayout<WatchedRange>.stride + Int(keyCount) + Int(endCount) + WatchedRange.overheadBytes
  }

  private static let overheadBytes = 32

  var isSingle: Bool { endCount == 0 }

  @inline(__always)
  var keyBytes: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: key, count: Int(keyCount))
  }

  @inline(__always)
  var endBytes: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: key.map { $0 + Int(keyCount) }, count: Int(endCount))
  }

  /// Whether the span has no end: its end is one zero byte.
  @inline(__always)
  var isUnbounded: Bool { endCount == 1 && endBytes[0] == 0 }

  @inline(__always)
  func isEqual(toKey other: UnsafeRawBufferPointer) -> Bool {
    Int(keyCount) == other.count && compareKeys(keyBytes, other) == 0
  }
}
