import Synchronization

/// The ordered index: a B+tree from key bytes to the key's changes, with counts of live keys.
///
/// "Live" means: not deleted at the newest revision. Counting and rank cost O(log n); deleted keys
/// stay, as tombstones, until compaction removes them. Not safe for concurrent use: the store's
/// lock guards it.
package final class KeyIndex {
  /// Levels that the path stack can hold; 64-way nodes at a quarter full reach 16^16 keys.
  static let levelsMax = 16

  let slab = KeySlab()
  var root: IndexNode
  /// Keys in the tree, deleted ones included.
  package internal(set) var keyCount = 0
  /// Live keys at the newest revision.
  package internal(set) var liveCount = 0
  /// How much of the store's file the live pairs take, in bytes.
  var liveSpace = 0
  /// The total length of the live keys and their values.
  var liveDataBytes = 0
  /// Bytes held by inner nodes.
  private var innerNodeBytes: Int = 0
  /// Bytes held by the older changes of keys.
  var historyBytes: Int = 0
  /// `bytesUsed` and `bytesReserved` as of the last `publishMemory`. They may be read without the lock.
  let publishedBytesUsed = Atomic<Int>(0)
  let publishedBytesReserved = Atomic<Int>(0)
  /// The record that the last `put` changed, until the next change of the index.
  var lastPut: KeyRecord?

  /// The inner nodes that the last descent went through, from the root, and which child it took.
  let pathNodes: UnsafeMutablePointer<IndexNode>
  let pathChildren: UnsafeMutablePointer<Int>
  var pathCount = 0

  package init() {
    root = IndexNode.make(level: 0, in: slab)
    pathNodes = .allocate(capacity: Self.levelsMax)
    pathChildren = .allocate(capacity: Self.levelsMax)
  }

  deinit {
    free(root)
    pathNodes.deallocate()
    pathChildren.deallocate()
  }

  /// The memory of the keys, their histories and the nodes.
  package var bytesUsed: Int { slab.bytesUsed + innerNodeBytes + historyBytes }

  /// `bytesUsed` and the free parts of the slab's pages.
  package var bytesReserved: Int { slab.bytesReserved + innerNodeBytes + historyBytes }

  func publishMemory() {
    publishedBytesUsed.store(bytesUsed, ordering: .relaxed)
    publishedBytesReserved.store(bytesReserved, ordering: .relaxed)
  }

  /// Frees the memory of a subtree that does not go with the slab's pages.
  private func free(_ node: IndexNode) {
    guard node.isLeaf else {
      for child in 0...node.count { free(node.children[child]) }
      for position in 0..<node.count { node.keys[position].freeSeparator(in: slab) }
      return freeNode(node)
    }
    for position in 0..<node.count {
      let record: KeyRecord = node.record(position)
      if KeyRecord.headerBytes + record.key.count > KeySlab.pooledBytesMax {
        record.free(in: slab)
      } else {
        RevisionHistory.free(record.history)
      }
    }
  }

  func makeNode(level: Int) -> IndexNode {
    if level > 0 { innerNodeBytes += IndexNode.innerBytes }
    return IndexNode.make(level: level, in: slab)
  }

  func freeNode(_ node: IndexNode) {
    if !node.isLeaf { innerNodeBytes -= IndexNode.innerBytes }
    node.free(in: slab)
  }
}

// Finding.
extension KeyIndex {
  /// The leaf and the position that `key` has or would have. Touches nothing: for readers.
  @inline(__always)
  func seek(_ key: UnsafeRawBufferPointer) -> (leaf: IndexNode, position: Int, isEqual: Bool) {
    var node = root
    while !node.isLeaf { node = node.children[node.childPosition(key)] }
    let bound = node.lowerBound(key)
    return (node, bound.position, bound.isEqual)
  }

  @inline(__always)
  func find(_ key: UnsafeRawBufferPointer) -> KeyRecord? {
    let place = seek(key)
    return place.isEqual ? place.leaf.record(place.position) : nil
  }

  /// The leaf and the position that `key` has or would have. Unlike `seek`, it keeps the path for the writer to follow.
  @inline(__always)
  func descend(_ key: UnsafeRawBufferPointer) -> (leaf: IndexNode, position: Int, isEqual: Bool) {
    var node = root
    pathCount = 0
    while !node.isLeaf {
      let child = node.childPosition(key)
      pathNodes[pathCount] = node
      pathChildren[pathCount] = child
      pathCount += 1
      node = node.children[child]
    }
    let bound = node.lowerBound(key)
    return (node, bound.position, bound.isEqual)
  }

  /// Live keys less than `key`.
  func liveRank(_ key: UnsafeRawBufferPointer) -> Int {
    var node = root
    var rank = 0
    while !node.isLeaf {
      let child = node.childPosition(key)
      for left in 0..<child { rank += node.liveCounts[left] }
      node = node.children[child]
    }
    let position = node.lowerBound(key).position
    return rank + (node.liveMask & Self.maskBelow(position)).nonzeroBitCount
  }

  /// Bits below `position`.
  @inline(__always)
  static func maskBelow(_ position: Int) -> UInt64 {
    position >= 64 ? ~0 : (1 << UInt64(position)) - 1
  }

  /// Live keys in `span` at the newest revision, in O(log n).
  package func liveCount(in span: KeySpan) -> Int {
    switch span.shape {
    case .single:
      return find(span.key)?.isLive == true ? 1 : 0
    case .unbounded:
      return liveCount - liveRank(span.key)
    case .bounded:
      if compareKeys(span.end, span.key) <= 0 { return 0 }
      return liveRank(span.end) - liveRank(span.key)
    }
  }
}
