/// The memory of the index's records, separators and leaves. It follows the index when that shrinks or when the length of keys
/// changes, because packing closes the gaps that removed keys leave. One owner.
///
/// | block | source | sizes |
/// |---|---|---|
/// | up to 320 bytes | pages of 4 KiB | multiples of 8 |
/// | up to 4,088 bytes | pages of 32 KiB | the largest of which a page holds as many |
/// | larger | malloc, which can return the whole pages of a gap to the system | any |
final class KeySlab {
  /// Each kind has pages of its own, so that packing knows what it moves.
  enum Kind: Int {
    case record, separator, leaf

    fileprivate static let count: Int = 3

    fileprivate init(ofClass number: Int) {
      self = number % Self.count == 0 ? .record : number % Self.count == 1 ? .separator : .leaf
    }
  }

  /// malloc's header and padding, on average.
  static let mallocOverheadBytes: Int = 16
  static let pooledBytesMax: Int = 4088
  private static let smallBytesMax: Int = 320
  private static let largePageBytes: Int = 32 << 10
  /// The part of a large page that holds blocks.
  private static var largeSpaceBytes: Int { largePageBytes - BlockPool.headerBytes }

  private let small = BlockPool(
    pageBytesMin: 4 << 10,
    classCount: (smallBytesMax / 8 + 1) * Kind.count
  )
  private let large = BlockPool(
    pageBytesMin: largePageBytes,
    classCount: (largeSpaceBytes / smallBytesMax + 1) * Kind.count
  )
  /// The part of `bytesUsed` that comes from malloc.
  private var unpooledBytes: Int = 0

  /// The bytes of all blocks. Invariant: at most `bytesReserved`.
  private(set) var bytesUsed: Int = 0

  /// The memory that the blocks occupy, including the free parts of their pages.
  var bytesReserved: Int { small.bytesReserved &+ large.bytesReserved &+ unpooledBytes }

  /// The memory that a block of `count` bytes takes.
  @inline(__always)
  static func bytes(for count: Int) -> Int {
    let size: Int = (count + 7) & ~7
    if size <= smallBytesMax { return size }
    if size > pooledBytesMax { return size + mallocOverheadBytes }
    return (largeSpaceBytes / (largeSpaceBytes / size)) & ~7
  }

  /// At least `count` bytes, aligned to 8.
  func allocate(_ count: Int, for kind: Kind) -> UnsafeMutableRawPointer {
    let size: Int = Self.bytes(for: count)
    bytesUsed += size
    if size <= Self.smallBytesMax {
      return small.allocate(class: Self.smallClass(size, kind), size: size)
    }
    if size <= Self.pooledBytesMax {
      return large.allocate(class: Self.largeClass(size, kind), size: size)
    }
    unpooledBytes += size
    return .allocate(byteCount: count, alignment: 8)
  }

  /// Frees a block. The arguments must be those of `allocate`.
  func deallocate(_ block: UnsafeMutableRawPointer, count: Int, for kind: Kind) {
    let size: Int = Self.bytes(for: count)
    bytesUsed -= size
    if size <= Self.smallBytesMax {
      small.deallocate(block, class: Self.smallClass(size, kind))
    } else if size <= Self.pooledBytesMax {
      large.deallocate(block, class: Self.largeClass(size, kind))
    } else {
      unpooledBytes -= size
      block.deallocate()
    }
    assert(
      (0...bytesReserved).contains(bytesUsed),
      "\(bytesUsed) of \(bytesReserved) bytes are used"
    )
  }

  @inline(__always)
  private static func smallClass(_ size: Int, _ kind: Kind) -> Int {
    (size >> 3) &* Kind.count &+ kind.rawValue
  }

  private static func largeClass(_ size: Int, _ kind: Kind) -> Int {
    largeSpaceBytes / size * Kind.count + kind.rawValue
  }

  // MARK: Packing; see `BlockPool`

  var isSparse: Bool { small.isSparse || large.isSparse }

  func beginPacking() {
    small.beginPacking()
    large.beginPacking()
  }

  func packStep(
    workMax: Int,
    canMove: (_ block: UnsafeMutableRawPointer, Kind) -> Bool,
    didMove: (_ old: UnsafeMutableRawPointer, _ new: UnsafeMutableRawPointer, Kind) -> Void
  ) -> Bool {
    var workLeft: Int = workMax
    return [small, large].contains { pool in
      pool.packStep(
        workLeft: &workLeft,
        canMove: { canMove($0, Kind(ofClass: $1)) },
        didMove: { didMove($0, $1, Kind(ofClass: $2)) }
      )
    }
  }
}
