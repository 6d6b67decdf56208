import Glibc

// The parts of the bbolt format (version 2) that are read and written here. Integers are little endian.
//
// The file is an array of pages; the page size is in the meta pages. Pages 0 and 1 are meta pages. Of those
// with a valid checksum, the one with the higher transaction number is used. A page begins with
//
//     0   8   page number
//     8   2   flags: 1 branch, 2 leaf, 4 meta, 16 freelist
//     10  2   number of elements
//     12  4   number of further pages that belong to this one (together they are a run)
//
// and has its content from byte 16 on:
//
// - meta: magic number (4 bytes), version (4), page size (4), flags (4), the root bucket (16: first page of
//   its tree, sequence), page of the freelist (8; all ones when there is none), number of pages (8),
//   transaction (8), FNV-1a checksum of the 56 bytes before (8).
// - leaf: elements of 16 bytes: flags (4; 1 for a bucket), offset of the key from the start of the element
//   (4), length of the key (4), length of the value (4). The value follows the key.
// - branch: elements of 16 bytes: offset of the key from the start of the element (4), length of the key
//   (4), page of the child (8). No key below the child is smaller than this key.
// - freelist: ascending page numbers (8 each). When the number of elements is 65535, the first of them is
//   the real number.
//
// A bucket is the value of a leaf element: first page of its tree (8), sequence (8). When the page is 0, the
// tree is a single leaf that follows immediately (an inline bucket). etcd does not use nested buckets.

/// The constants of the format.
enum BoltFormat {
  static let magic: UInt32 = 0xED0C_DAED
  static let version: UInt32 = 2

  static let pageHeaderBytes = 16
  static let elementBytes = 16
  static let bucketHeaderBytes = 16
  static let metaBytes = 64
  static let metaChecksumOffset = 56
  static let pageNumberBytes = 8

  static let branchFlag: UInt16 = 1
  static let leafFlag: UInt16 = 2
  static let metaFlag: UInt16 = 4
  static let freelistFlag: UInt16 = 16
  static let bucketElementFlag: UInt32 = 1
  static let noFreelist = UInt64.max
  /// The number of elements in a freelist page whose real number does not fit 16 bits.
  static let longCount = 0xFFFF

  /// The possible page sizes, in bytes.
  static let pageBytesRange = 1024...(1 << 16)
  /// The most levels of a tree. Even with only two children in each branch, a tree this deep would have
  /// 2^31 leaves.
  static let depthMax = 32
  /// The longest run of pages that is read, in bytes. It also limits the size of an element.
  static let runBytesMax = 512 << 20
  /// The longest key, in bytes.
  static let keyBytesMax = 32768

  static func checksum(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
    var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
    return hash
  }
}

extension UnsafeRawBufferPointer {
  /// The integer at `offset`, which must lie within the bytes.
  @inline(__always)
  func integer<Number: FixedWidthInteger>(at offset: Int, as type: Number.Type) -> Number {
    precondition(offset >= 0 && offset + MemoryLayout<Number>.size <= count)
    return Number(littleEndian: loadUnaligned(fromByteOffset: offset, as: Number.self))
  }

  /// The bytes of `range`, which must lie within these.
  @inline(__always)
  func slice(_ range: Range<Int>) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: self[range])
  }

  /// Whether these bytes sort before `other` in bbolt's order of keys.
  @inline(__always)
  func precedes(_ other: UnsafeRawBufferPointer) -> Bool {
    let common = Swift.min(count, other.count)
    if common > 0, let left = baseAddress, let right = other.baseAddress {
      let order = memcmp(left, right, common)
      if order != 0 { return order < 0 }
    }
    return count < other.count
  }
}
