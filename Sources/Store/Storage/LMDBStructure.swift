import Glibc

/// Checks the pages that a header of an LMDB file leads to, because LMDB itself trusts whatever a page says. It reads with
/// `pread`, so a truncated or unreadable file is an error and not a signal.
struct LMDBStructure {
  // Page: number (8 bytes), padding (2), flags (2), then the end of the node directory (2) and the
  // start of the nodes (2), or how many pages an overflow run has (4). The directory of 2-byte
  // offsets follows. Node: low and high half (2 + 2) of the data's length or of the child's page
  // number, flags (2; in a branch the page number's third part), key length (2), key, data.
  private static let pageHeaderBytes = 16
  private static let nodeHeaderBytes = 8
  private static let branchFlag: UInt16 = 1
  private static let leafFlag: UInt16 = 2
  private static let overflowFlag: UInt16 = 4
  /// A page of the file must not claim to be in a transaction's memory, or of a kind that this store does not use.
  private static let knownFlags: UInt16 = 0x7f
  private static let bigDataFlag: UInt16 = 1

  /// About how many of the oldest lists of free pages a partial check visits.
  private static let freeListsMax: UInt64 = 128

  /// The keys below a page to which the check is limited, in ascending order; nil for all.
  private typealias Keys = ArraySlice<[UInt8]>?

  private struct Node {
    /// The length of the data, or in a branch the child's page number.
    let number: UInt64
    let flags: UInt16
    let key: UnsafeRawBufferPointer
    /// The page from the end of the key on.
    let rest: UnsafeRawBufferPointer
  }

  private let descriptor: Int32
  private let path: String
  private let pageBytes: Int
  private let lastPage: UInt64
  private let filePages: UInt64
  private let isComplete: Bool
  private let pageCache: PageCacheCalls
  private let pace: (Int) -> Bool
  /// Empty unless the check is complete.
  private var taken: [Bool] = []
  private var freePages: UInt64 = 0
  private var isMain = false
  /// The highest key so far, and whether the next one may equal it because it came from a branch.
  private var lastKey: [UInt8] = []
  private var isLastKeyBound = false
  /// As in `LMDBHeader.Tree`.
  private var counts: [UInt64] = []

  /// Throws `corrupt` when a page that is in use lies outside of the file or makes no sense, is used twice, or is both used
  /// and free. `pace` gets the bytes that were read, and cancels by returning false.
  ///
  /// With `keys`, which must ascend, it checks only what a transaction that changes these keys would use: the pages on
  /// the way to them, their neighbours, and both ends of the tree of free pages.
  static func check(
    _ descriptor: Int32,
    _ header: LMDBHeader,
    path: String,
    around keys: [[UInt8]]? = nil,
    pageCache: PageCacheCalls = PageCacheCalls(),
    pace: (Int) -> Bool = { _ in true }
  ) throws(StorageError) {
    try withoutActuallyEscaping(pace) { pace throws(StorageError) in
      try walk(descriptor, header, path: path, keys, pageCache, pace)
    }
  }

  private static func walk(
    _ descriptor: Int32,
    _ header: LMDBHeader,
    path: String,
    _ keys: [[UInt8]]?,
    _ pageCache: PageCacheCalls,
    _ pace: @escaping (Int) -> Bool
  ) throws(StorageError) {
    var structure = LMDBStructure(
      descriptor: descriptor,
      path: path,
      pageBytes: header.pageBytes,
      lastPage: header.lastPage,
      filePages: UInt64(FileUtilities.size(of: descriptor) / header.pageBytes),
      isComplete: keys == nil,
      pageCache: pageCache,
      pace: pace
    )
    if keys == nil { structure.taken = Array(repeating: false, count: Int(structure.filePages)) }
    try structure.walk(header.tree(isMain: false), isMain: false, nil)
    try structure.walk(header.tree(isMain: true), isMain: true, keys?[...])
    guard keys != nil || header.lastPage < structure.filePages + structure.freePages else {
      throw .corrupt(path: path, reason: "it ends before its last page, \(header.lastPage)")
    }
  }

  private mutating func walk(
    _ tree: LMDBHeader.Tree,
    isMain: Bool,
    _ keys: Keys
  ) throws(StorageError) {
    // The tree of free pages has integer keys. Its flags field also contains flags of the environment.
    let flagsAreRight = isMain ? tree.flags == 0 : tree.flags & 0x7e == 8
    guard flagsAreRight, (tree.root == nil) == (tree.depth == 0) else {
      throw .corrupt(path: path, reason: "its header is invalid")
    }
    (self.isMain, counts) = (isMain, [0, 0, 0, 0])
    if let root = tree.root { try visit(root, levels: tree.depth, keys) }
    guard isComplete else { return }
    for (told, count) in zip(tree.counts, counts) where told != count {
      throw .corrupt(
        path: path,
        reason: "its header counts \(told) pages or records, but it has \(count)"
      )
    }
  }

  private func damaged(_ number: UInt64, _ reason: String) -> StorageError {
    .corrupt(path: path, reason: "page \(number): \(reason)")
  }

  private mutating func take(_ number: UInt64) throws(StorageError) {
    guard number >= 2, number <= lastPage else { throw damaged(number, "out of range") }
    guard number < UInt64(taken.count) else { return }
    guard !taken[Int(number)] else { throw damaged(number, "used twice") }
    taken[Int(number)] = true
  }

  /// Marks a page as used, and returns its first `count` bytes.
  private mutating func takePage(_ number: UInt64, count: Int) throws(StorageError) -> [UInt8] {
    try take(number)
    guard number < filePages,
      let page = try FileUtilities.read(descriptor, count, at: Int(number) * pageBytes, path: path)
    else { throw damaged(number, "beyond the end of the file") }
    guard page.withUnsafeBytes({ $0.loadUnaligned(as: UInt64.self) }) == number else {
      throw damaged(number, "its header has the wrong page number")
    }
    guard pace(pageBytes) else { throw .cancelled }
    return page
  }

  private mutating func visit(_ number: UInt64, levels: Int, _ keys: Keys) throws(StorageError) {
    let isBranch = levels > 1
    counts[isBranch ? 0 : 1] += 1
    try takePage(number, count: pageBytes).withBytes { page throws(StorageError) in
      let nodes = try nodes(of: page, number, isBranch: isBranch)
      if isComplete { prefetchPages(of: nodes, isBranch: isBranch) }
      if isBranch { return try visitChildren(nodes, of: number, levels: levels - 1, keys) }
      var keys = keys
      for node in nodes { try visitRecord(node, on: number, &keys) }
    }
  }

  /// Requests the pages that the nodes refer to together. In an aged file they are scattered.
  private func prefetchPages(of nodes: [Node], isBranch: Bool) {
    let parts = nodes.compactMap { node -> Range<Int>? in
      guard isBranch || (node.flags == Self.bigDataFlag && node.rest.count >= 8) else { return nil }
      let number = isBranch ? node.number : node.rest.loadUnaligned(as: UInt64.self)
      return number < filePages ? Int(number) * pageBytes..<Int(number + 1) * pageBytes : nil
    }
    pageCache.prefetch(descriptor, parts)
  }

  private func nodes(
    of page: UnsafeRawBufferPointer,
    _ number: UInt64,
    isBranch: Bool
  ) throws(StorageError) -> [Node] {
    func half(_ offset: Int) -> UInt16 {
      page.loadUnaligned(fromByteOffset: offset, as: UInt16.self)
    }
    let (lower, upper) = (Int(half(12)), Int(half(14)))
    guard half(10) & Self.knownFlags == (isBranch ? Self.branchFlag : Self.leafFlag),
      lower > Self.pageHeaderBytes + (isBranch ? 2 : 0), lower & 1 == 0, lower <= upper,
      upper <= pageBytes
    else { throw damaged(number, "its header is invalid") }
    var nodes: [Node] = []
    nodes.reserveCapacity(lower / 2)
    for slot in stride(from: Self.pageHeaderBytes, to: lower, by: 2) {
      let offset = Int(half(slot))
      let keyStart = offset + Self.nodeHeaderBytes
      guard offset >= upper, keyStart <= pageBytes, keyStart + Int(half(offset + 6)) <= pageBytes
      else { throw damaged(number, "a node is outside the page") }
      let (flags, keyEnd) = (half(offset + 4), keyStart + Int(half(offset + 6)))
      let low = UInt64(page.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
      nodes.append(
        Node(
          number: isBranch ? low | UInt64(flags) << 32 : low,
          flags: flags,
          key: UnsafeRawBufferPointer(rebasing: page[keyStart..<keyEnd]),
          rest: UnsafeRawBufferPointer(rebasing: page[keyEnd...])
        )
      )
    }
    return nodes
  }

  private mutating func visitChildren(
    _ nodes: [Node],
    of number: UInt64,
    levels: Int,
    _ keys: Keys
  ) throws(StorageError) {
    // The first node has no key. Each other has the lowest key that its child may have.
    var rest = keys
    let shares: [Keys] = nodes.indices.map { index in
      guard let all = rest, index + 1 < nodes.count else { return rest }
      let share = all.prefix { $0.lexicographicallyPrecedes(nodes[index + 1].key) }
      rest = all.dropFirst(share.count)
      return share
    }
    for (index, node) in nodes.enumerated() {
      if index > 0 { try noteKey(node.key, on: number, isBound: true) }
      // A transaction takes from the oldest lists of free pages, and adds a newest one.
      if !isMain, !isComplete, counts[3] > Self.freeListsMax, index + 2 < nodes.count { continue }
      let neighbourhood = shares[max(index - 1, 0)...min(index + 1, nodes.count - 1)]
      guard neighbourhood.contains(where: { $0?.isEmpty != true }) else { continue }
      try visit(node.number, levels: levels, shares[index])
    }
  }

  private mutating func noteKey(
    _ key: UnsafeRawBufferPointer,
    on number: UInt64,
    isBound: Bool
  ) throws(StorageError) {
    guard isMain else { return }
    let order = lastKey.withUnsafeBytes { last in
      guard let left = last.baseAddress, let right = key.baseAddress else { return -key.count }
      let order = Int(memcmp(left, right, min(last.count, key.count)))
      return order == 0 ? last.count - key.count : order
    }
    guard order < 0 || (order == 0 && isLastKeyBound) else {
      throw damaged(number, "its keys are out of order")
    }
    lastKey.removeAll(keepingCapacity: true)
    lastKey.append(contentsOf: key)
    isLastKeyBound = isBound
  }

  private mutating func visitRecord(
    _ node: Node,
    on number: UInt64,
    _ keys: inout Keys
  ) throws(StorageError) {
    counts[3] += 1
    let (dataBytes, isBig) = (Int(node.number), node.flags == Self.bigDataFlag)
    guard isBig ? 8 <= node.rest.count : dataBytes <= node.rest.count && node.flags == 0,
      isMain ? !node.key.isEmpty : node.key.count == 8
    else { throw damaged(number, "a record extends past the end of the page") }
    try noteKey(node.key, on: number, isBound: false)
    guard isBig else {
      if isMain { return }
      return try takeFree(
        UnsafeRawBufferPointer(rebasing: node.rest[..<dataBytes]),
        dataBytes,
        on: number
      )
    }
    keys = keys?.drop { $0.lexicographicallyPrecedes(node.key) }
    guard keys == nil || keys?.first?.elementsEqual(node.key) == true else { return }
    // The values of the main tree have their own checksums.
    let wanted = isMain ? 0 : isComplete ? dataBytes : min(dataBytes, pageBytes / 2)
    let run = try takeRun(node.rest.loadUnaligned(as: UInt64.self), dataBytes, reading: wanted)
    guard !isMain else { return }
    try run.withBytes { list throws(StorageError) in try takeFree(list, dataBytes, on: number) }
  }

  /// Marks the overflow pages of a long record as used, and returns the first `count` bytes of its data.
  private mutating func takeRun(
    _ number: UInt64,
    _ dataBytes: Int,
    reading count: Int
  ) throws(StorageError) -> [UInt8] {
    let (flags, pages) = try takePage(number, count: Self.pageHeaderBytes).withUnsafeBytes {
      (
        $0.loadUnaligned(fromByteOffset: 10, as: UInt16.self),
        UInt64($0.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
      )
    }
    let start = Int(number) * pageBytes + Self.pageHeaderBytes
    guard flags & Self.knownFlags == Self.overflowFlag, pages > 0, number + pages <= filePages,
      Self.pageHeaderBytes + dataBytes <= Int(pages) * pageBytes,
      let data = count == 0 ? [] : try FileUtilities.read(descriptor, count, at: start, path: path)
    else { throw damaged(number, "an overflow record is truncated") }
    counts[2] += pages
    for more in 1..<pages { try take(number + more) }
    return data
  }

  /// Marks the pages as free that a record of the tree of free pages lists: first their count, then their numbers. `list`
  /// is the beginning of its `dataBytes`.
  private mutating func takeFree(
    _ list: UnsafeRawBufferPointer,
    _ dataBytes: Int,
    on number: UInt64
  ) throws(StorageError) {
    guard dataBytes >= 8, dataBytes % 8 == 0,
      list.loadUnaligned(as: UInt64.self) <= UInt64(dataBytes / 8 - 1)
    else { throw damaged(number, "its list of free pages is truncated") }
    let count = list.loadUnaligned(as: Int.self)
    freePages += UInt64(count)
    var last = UInt64.max
    for index in 0..<min(count, list.count / 8 - 1) {
      let free = list.loadUnaligned(fromByteOffset: 8 + index * 8, as: UInt64.self)
      guard free < last else { throw damaged(number, "its list of free pages is out of order") }
      last = free
      try take(free)
    }
  }
}
