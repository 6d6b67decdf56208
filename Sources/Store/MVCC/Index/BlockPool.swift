import Glibc

/// Memory blocks without a header for each, in pages that hold blocks of one size. One owner.
///
/// The owner numbers the *classes* of blocks, and uses one size for each. A page that becomes empty serves any class, or goes back
/// to the system. A block moves only in `packStep`, which empties pages by filling the gaps in others.
final class BlockPool {
  /// The beginning of a page that is in use.
  private struct Header {
    /// The first free block, whose first word points to the next one.
    var firstFree: UnsafeMutableRawPointer?
    /// The neighbours in the ring of the class's pages that have free blocks.
    var next: Page
    var previous: Page
    /// Invariant: above 0 between calls.
    var usedCount: Int = 0
  }

  private typealias Page = UnsafeMutablePointer<Header>

  private struct BlockClass {
    /// The page of the ring that serves allocations. Invariant: a page is in the ring exactly if it has a free block.
    var first: Page?
    var ringCount: Int = 0
    /// The free blocks of all pages in the ring.
    var freeCount: Int = 0
    var blockBytes: Int = 0
    var blocksPerPage: Int = 0
    /// Whether the class is in `sparse` or `pending`.
    var isListed: Bool = false

    /// Whether the blocks would fit into fewer pages.
    var isSparse: Bool { freeCount >= blocksPerPage }
  }

  static let headerBytes: Int = MemoryLayout<Header>.stride
  private static let chunkBytes: Int = 256 << 10

  private let pageBytes: Int
  private let classes: UnsafeMutablePointer<BlockClass>
  private var chunks: [UnsafeMutableRawPointer] = []
  /// Empty pages that are resident, at most a chunk's worth.
  private var spare: [UnsafeMutableRawPointer] = []
  /// Empty pages that take no memory.
  private var released: [UnsafeMutableRawPointer] = []
  /// The classes for the next pass of packing. Invariant: every sparse class is here or in `pending`.
  private var sparse: [Int] = []
  /// The classes that the current pass has yet to pack, each with the number of pages that it may still try to empty.
  private var pending: [(number: Int, attemptsLeft: Int)] = []

  /// The memory of the pages that are in use.
  private(set) var bytesReserved: Int = 0

  /// A page has `pageBytesMin`, which must be a power of two, or the system's page size if that is larger.
  init(pageBytesMin: Int, classCount: Int) {
    pageBytes = max(pageBytesMin, sysconf(Int32(_SC_PAGESIZE)))
    precondition(pageBytes.nonzeroBitCount == 1 && pageBytes <= Self.chunkBytes)
    classes = .allocate(capacity: classCount)
    classes.initialize(repeating: BlockClass(), count: classCount)
  }

  deinit {
    for chunk in chunks { chunk.deallocate() }
    classes.deallocate()
  }

  /// A block of class `number`. `size` must be a multiple of 8, and the block is aligned to that.
  @inline(__always)
  func allocate(class number: Int, size: Int) -> UnsafeMutableRawPointer {
    let page: Page = classes[number].first ?? addPage(to: number, size: size)
    assert(classes[number].blockBytes == size, "class \(number) has no blocks of \(size) bytes")
    guard let block = page.pointee.firstFree else {
      preconditionFailure("a page is in the ring, but has no free block")
    }
    page.pointee.firstFree = block.load(as: UnsafeMutableRawPointer?.self)
    page.pointee.usedCount &+= 1
    classes[number].freeCount &-= 1
    if page.pointee.firstFree == nil { unlink(page, from: number) }
    return block
  }

  func deallocate(_ block: UnsafeMutableRawPointer, class number: Int) {
    let start: UnsafeMutableRawPointer = block - (Int(bitPattern: block) & (pageBytes - 1))
    let page: Page = start.assumingMemoryBound(to: Header.self)
    assert(page.pointee.usedCount > 0, "a block of an empty page is freed")
    if page.pointee.firstFree == nil { link(page, into: number) }
    block.storeBytes(of: page.pointee.firstFree, as: UnsafeMutableRawPointer?.self)
    page.pointee.firstFree = block
    page.pointee.usedCount -= 1
    classes[number].freeCount += 1
    if page.pointee.usedCount == 0 {
      withdraw(page, from: number)
      release(page)
    }
    guard classes[number].isSparse, !classes[number].isListed else { return }
    classes[number].isListed = true
    sparse.append(number)
  }

  // MARK: Packing

  /// Whether a pass of packing could free a page.
  var isSparse: Bool { sparse.contains { classes[$0].isSparse } }

  /// Begins a pass, which ends when `packStep` returns false. Blocks may be allocated between its steps.
  func beginPacking() {
    pending += sparse.map { ($0, classes[$0].ringCount) }
    sparse = []
  }

  /// Empties pages until it has looked at `workLeft` blocks. Returns whether the pass has further steps.
  ///
  /// A page stays if `canMove` rejects one of its blocks. `didMove` must redirect the owner's pointers to the copy of a block; the
  /// original is still readable then. Packing allocates no page, and moves fewer blocks than were freed.
  func packStep(
    workLeft: inout Int,
    canMove: (_ block: UnsafeMutableRawPointer, _ number: Int) -> Bool,
    didMove: (_ old: UnsafeMutableRawPointer, _ new: UnsafeMutableRawPointer, _ number: Int) -> Void
  ) -> Bool {
    while workLeft > 0, let (number, attemptsLeft) = pending.popLast() {
      guard classes[number].isSparse, attemptsLeft > 0,
        let page = classes[number].first?.pointee.previous
      else {
        classes[number].isListed = classes[number].isSparse
        if classes[number].isListed { sparse.append(number) }
        continue
      }
      pending.append((number, attemptsLeft - 1))
      let size: Int = classes[number].blockBytes
      let blocks: [UnsafeMutableRawPointer] = usedBlocks(of: page, in: classes[number])
      workLeft -= blocks.count
      guard blocks.allSatisfy({ canMove($0, number) }) else {
        // The page stays in any case, so it is the best one to fill.
        classes[number].first = page
        continue
      }
      withdraw(page, from: number)
      precondition(classes[number].freeCount >= blocks.count, "the other pages lack free blocks")
      for old in blocks {
        let new: UnsafeMutableRawPointer = allocate(class: number, size: size)
        new.copyMemory(from: old, byteCount: size)
        didMove(old, new, number)
      }
      release(page)
    }
    return !pending.isEmpty
  }

  private func usedBlocks(of page: Page, in blockClass: BlockClass) -> [UnsafeMutableRawPointer] {
    let size: Int = blockClass.blockBytes
    let first = UnsafeMutableRawPointer(page) + pageBytes - blockClass.blocksPerPage * size
    var isUsed = [Bool](repeating: true, count: blockClass.blocksPerPage)
    var free: UnsafeMutableRawPointer? = page.pointee.firstFree
    while let block = free {
      isUsed[(block - first) / size] = false
      free = block.load(as: UnsafeMutableRawPointer?.self)
    }
    let blocks: [UnsafeMutableRawPointer] = isUsed.indices.filter { isUsed[$0] }.map {
      first + $0 * size
    }
    precondition(blocks.count == page.pointee.usedCount, "a page's blocks are miscounted")
    return blocks
  }

  // MARK: Pages

  private func link(_ page: Page, into number: Int) {
    let next: Page = classes[number].first ?? page
    let previous: Page = classes[number].first?.pointee.previous ?? page
    page.pointee.next = next
    page.pointee.previous = previous
    next.pointee.previous = page
    previous.pointee.next = page
    classes[number].first = page
    classes[number].ringCount += 1
  }

  private func unlink(_ page: Page, from number: Int) {
    let next: Page = page.pointee.next
    next.pointee.previous = page.pointee.previous
    page.pointee.previous.pointee.next = next
    if classes[number].first == page { classes[number].first = next == page ? nil : next }
    classes[number].ringCount -= 1
    assert((classes[number].first == nil) == (classes[number].ringCount == 0), "a ring is broken")
  }

  /// Takes a page of the ring and its free blocks out of the class.
  private func withdraw(_ page: Page, from number: Int) {
    unlink(page, from: number)
    classes[number].freeCount -= classes[number].blocksPerPage - page.pointee.usedCount
  }

  /// Divides an empty page into free blocks, which end with the page and are handed out in ascending order.
  @inline(never)
  private func addPage(to number: Int, size: Int) -> Page {
    assert(classes[number].freeCount == 0, "class \(number) has free blocks outside its ring")
    if spare.isEmpty, released.isEmpty { addChunk() }
    let start: UnsafeMutableRawPointer = spare.popLast() ?? released.removeLast()
    bytesReserved += pageBytes
    let page: Page = start.bindMemory(to: Header.self, capacity: 1)
    var header = Header(next: page, previous: page)
    for offset in stride(from: pageBytes - size, through: Self.headerBytes, by: -size) {
      (start + offset).storeBytes(of: header.firstFree, as: UnsafeMutableRawPointer?.self)
      header.firstFree = start + offset
    }
    page.initialize(to: header)
    classes[number].blockBytes = size
    classes[number].blocksPerPage = (pageBytes - Self.headerBytes) / size
    classes[number].freeCount = classes[number].blocksPerPage
    link(page, into: number)
    return page
  }

  private func addChunk() {
    let chunk = UnsafeMutableRawPointer.allocate(byteCount: Self.chunkBytes, alignment: pageBytes)
    chunks.append(chunk)
    for offset in stride(from: Self.chunkBytes - pageBytes, through: 0, by: -pageBytes) {
      released.append(chunk + offset)
    }
  }

  private func release(_ page: Page) {
    let start = UnsafeMutableRawPointer(page)
    bytesReserved -= pageBytes
    guard spare.count * pageBytes >= Self.chunkBytes else { return spare.append(start) }
    // If this fails, the page stays resident until it is used again.
    _ = madvise(start, pageBytes, MADV_DONTNEED)
    released.append(start)
  }
}
