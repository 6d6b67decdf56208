import Glibc

/// Memory for key records: sizes in steps of 8 bytes, without a header for each. A block never moves.
///
/// Each page of the system holds blocks of one size. A page that becomes empty serves any size, or goes back to the system, so
/// the slab follows the index when that shrinks or when the length of keys changes. One owner.
final class KeySlab {
  /// Larger blocks come from malloc, whose header matters less than the unused end of a page would.
  static let pooledBytesMax: Int = 320
  private static let chunkBytes: Int = 256 << 10
  private static let stepShift: Int = 3
  /// malloc's header and padding, on average.
  static let mallocOverheadBytes: Int = 16

  /// The beginning of a page that is in use.
  private struct Header {
    /// The first free block, whose first word points to the next one.
    var firstFree: UnsafeMutableRawPointer?
    /// The neighbours in the list of pages that have free blocks of this size.
    var next: Page?
    var previous: Page?
    var usedCount: Int = 0
  }

  private typealias Page = UnsafeMutablePointer<Header>

  private let pageBytes: Int = sysconf(Int32(_SC_PAGESIZE))
  private var chunks: [UnsafeMutableRawPointer] = []
  /// For each size, the first page that has a free block.
  private let partial: UnsafeMutablePointer<Page?>
  /// Empty pages that are resident, at most a chunk's worth.
  private var spare: [UnsafeMutableRawPointer] = []
  /// Empty pages that take no memory.
  private var released: [UnsafeMutableRawPointer] = []

  /// The bytes of all blocks.
  private(set) var bytesUsed: Int = 0
  /// The memory that the blocks occupy, including the free parts of their pages.
  private(set) var bytesReserved: Int = 0

  init() {
    let classCount: Int = (Self.pooledBytesMax >> Self.stepShift) + 1
    partial = .allocate(capacity: classCount)
    partial.initialize(repeating: nil, count: classCount)
  }

  deinit {
    for chunk in chunks { chunk.deallocate() }
    partial.deallocate()
  }

  /// The memory that `allocate(count)` takes.
  @inline(__always)
  static func bytes(for count: Int) -> Int {
    let size: Int = (count + 7) & ~7
    return size > pooledBytesMax ? size + mallocOverheadBytes : size
  }

  /// At least `count` bytes, aligned to 8.
  func allocate(_ count: Int) -> UnsafeMutableRawPointer {
    let size: Int = Self.bytes(for: count)
    bytesUsed += size
    if size > Self.pooledBytesMax {
      bytesReserved += size
      return .allocate(byteCount: count, alignment: 8)
    }
    let page: Page = partial[size >> Self.stepShift] ?? addPage(size: size)
    guard let block = page.pointee.firstFree else {
      preconditionFailure("a page of the slab is listed, but has no free block")
    }
    page.pointee.firstFree = block.load(as: UnsafeMutableRawPointer?.self)
    page.pointee.usedCount += 1
    if page.pointee.firstFree == nil { unlink(page, size: size) }
    return block
  }

  /// Gives back what `allocate(count)` returned, with the same `count`.
  func deallocate(_ block: UnsafeMutableRawPointer, count: Int) {
    let size: Int = Self.bytes(for: count)
    bytesUsed -= size
    if size > Self.pooledBytesMax {
      bytesReserved -= size
      return block.deallocate()
    }
    let start: UnsafeMutableRawPointer = block - (Int(bitPattern: block) & (pageBytes - 1))
    let page: Page = start.assumingMemoryBound(to: Header.self)
    if page.pointee.firstFree == nil { link(page, size: size) }
    block.storeBytes(of: page.pointee.firstFree, as: UnsafeMutableRawPointer?.self)
    page.pointee.firstFree = block
    page.pointee.usedCount -= 1
    guard page.pointee.usedCount == 0 else { return }
    unlink(page, size: size)
    release(start)
  }

  private func link(_ page: Page, size: Int) {
    let first: Page? = partial[size >> Self.stepShift]
    page.pointee.next = first
    page.pointee.previous = nil
    first?.pointee.previous = page
    partial[size >> Self.stepShift] = page
  }

  private func unlink(_ page: Page, size: Int) {
    let next: Page? = page.pointee.next
    next?.pointee.previous = page.pointee.previous
    if let previous = page.pointee.previous {
      previous.pointee.next = next
    } else {
      partial[size >> Self.stepShift] = next
    }
  }

  /// Divides an empty page into free blocks, which are handed out in ascending order.
  @inline(never)
  private func addPage(size: Int) -> Page {
    if spare.isEmpty, released.isEmpty { addChunk() }
    let start: UnsafeMutableRawPointer = spare.popLast() ?? released.removeLast()
    bytesReserved += pageBytes
    var header = Header()
    for offset in stride(from: pageBytes - size, through: MemoryLayout<Header>.stride, by: -size) {
      (start + offset).storeBytes(of: header.firstFree, as: UnsafeMutableRawPointer?.self)
      header.firstFree = start + offset
    }
    let page: Page = start.initializeMemory(as: Header.self, to: header)
    link(page, size: size)
    return page
  }

  private func addChunk() {
    let chunk = UnsafeMutableRawPointer.allocate(byteCount: Self.chunkBytes, alignment: pageBytes)
    chunks.append(chunk)
    for offset in stride(from: Self.chunkBytes - pageBytes, through: 0, by: -pageBytes) {
      released.append(chunk + offset)
    }
  }

  private func release(_ page: UnsafeMutableRawPointer) {
    bytesReserved -= pageBytes
    guard spare.count * pageBytes >= Self.chunkBytes else { return spare.append(page) }
    // If this fails, the page stays resident until it is used again.
    _ = madvise(page, pageBytes, MADV_DONTNEED)
    released.append(page)
  }
}
