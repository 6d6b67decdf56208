import MartletBase
import MartletMVCC

#if canImport(Glibc)
import Glibc
#endif

/// The watched spans of keys. For a key, the index finds the spans that contain it.
///
/// Spans of a single key are found by the key's hash. Ranges are nodes of a treap, ordered by their
/// beginnings and ends, in which each node knows the farthest end in its subtree. Finding the ranges that
/// contain a key costs O(log n), and at most that again for each range found.
package struct IntervalIndex: ~Copyable {
  var spans = Slab<WatchedRange>()
  private var singles = HashIndex()
  private var root = noIndex
  /// A random number from the owner, so that no client can choose ranges that make the tree deep.
  private let seed: UInt64
  /// The memory of the spans in bytes.
  package private(set) var byteCount = 0

  package init(seed: UInt64) {
    self.seed = seed
  }

  deinit {
    for slot in 0..<spans.used { Glibc.free(spans[Int32(slot)].key) }
  }

  /// How many distinct spans there are.
  package var count: Int { spans.count }

  /// Returns the place of the span `[key, end)`, which is added if it is missing. An empty `end` means `key`
  /// alone, and an `end` of one zero byte means all keys from `key` on.
  package mutating func insert(
    key: UnsafeRawBufferPointer,
    end: UnsafeRawBufferPointer
  ) -> Int32 {
    let isSingle = end.isEmpty
    let hash = isSingle ? Self.hash(key) : 0
    let known = isSingle ? findSingle(key, hash) : findRange(key, end)
    if known != noIndex { return known }
    let span = WatchedRange(copying: key, end, hash: hash)
    byteCount += span.byteCount
    let slot = spans.insert(span)
    if isSingle {
      singles.insert(hash, slot)
    } else {
      spans[slot].hash = priority(slot)
      spans[slot].farthest = slot
      root = insert(slot, below: root)
    }
    return slot
  }

  /// Removes a span.
  package mutating func remove(_ slot: Int32) {
    let span = spans[slot]
    byteCount -= span.byteCount
    if span.isSingle {
      singles.remove(span.hash, slot)
    } else {
      root = remove(slot, below: root)
    }
    Glibc.free(span.key)
    spans[slot].key = nil
    spans.remove(slot)
  }

  /// Calls `body` with every span that contains `key`: first the span of that key alone, then ranges in the
  /// order of their beginnings.
  @inline(__always)
  package func forEachSpan(holding key: UnsafeRawBufferPointer, _ body: (Int32) -> Void) {
    if singles.count > 0 {
      let single = findSingle(key, Self.hash(key))
      if single != noIndex { body(single) }
    }
    if root != noIndex { stab(root, key, body) }
  }

  @inline(__always)
  private static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 {
    var hasher = Hasher()
    hasher.combine(bytes: key)
    return UInt32(truncatingIfNeeded: hasher.finalize())
  }

  @inline(__always)
  private func findSingle(_ key: UnsafeRawBufferPointer, _ hash: UInt32) -> Int32 {
    singles.find(hash) { spans[$0].isEqual(toKey: key) }
  }
}

// The tree of ranges.
extension IntervalIndex {
  private func priority(_ slot: Int32) -> UInt32 {
    var mixed = seed &+ UInt64(UInt32(bitPattern: slot)) &* 0x9E37_79B9_7F4A_7C15
    mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
    return UInt32(truncatingIfNeeded: mixed >> 32)
  }

  /// Compares a range with the one at `slot`: first their beginnings, then their ends as bytes.
  private func compare(
    _ key: UnsafeRawBufferPointer,
    _ end: UnsafeRawBufferPointer,
    _ slot: Int32
  ) -> Int {
    let order = compareKeys(key, spans[slot].keyBytes)
    return order != 0 ? order : compareKeys(end, spans[slot].endBytes)
  }

  private func findRange(
    _ key: UnsafeRawBufferPointer,
    _ end: UnsafeRawBufferPointer
  ) -> Int32 {
    var slot = root
    while slot != noIndex {
      let order = compare(key, end, slot)
      if order == 0 { return slot }
      slot = order < 0 ? spans[slot].left : spans[slot].right
    }
    return noIndex
  }

  private func insert(_ slot: Int32, below top: Int32) -> Int32 {
    guard top != noIndex else { return slot }
    let isBefore = compare(spans[slot].keyBytes, spans[slot].endBytes, top) < 0
    if spans[slot].hash > spans[top].hash {
      (spans[slot].left, spans[slot].right) = split(top, at: slot)
      update(slot)
      return slot
    }
    if isBefore {
      spans[top].left = insert(slot, below: spans[top].left)
    } else {
      spans[top].right = insert(slot, below: spans[top].right)
    }
    update(top)
    return top
  }

  /// Splits the tree `top` into the ranges before the one at `slot` and those after it.
  private func split(_ top: Int32, at slot: Int32) -> (Int32, Int32) {
    guard top != noIndex else { return (noIndex, noIndex) }
    if compare(spans[slot].keyBytes, spans[slot].endBytes, top) < 0 {
      let (before, after) = split(spans[top].left, at: slot)
      spans[top].left = after
      update(top)
      return (before, top)
    }
    let (before, after) = split(spans[top].right, at: slot)
    spans[top].right = before
    update(top)
    return (top, after)
  }

  private func remove(_ slot: Int32, below top: Int32) -> Int32 {
    precondition(top != noIndex, "span \(slot) is not in the tree")
    if slot == top { return join(spans[slot].left, spans[slot].right) }
    if compare(spans[slot].keyBytes, spans[slot].endBytes, top) < 0 {
      spans[top].left = remove(slot, below: spans[top].left)
    } else {
      spans[top].right = remove(slot, below: spans[top].right)
    }
    update(top)
    return top
  }

  /// Joins two trees. All ranges of the first must come before those of the second.
  private func join(_ left: Int32, _ right: Int32) -> Int32 {
    guard left != noIndex else { return right }
    guard right != noIndex else { return left }
    if spans[left].hash > spans[right].hash {
      spans[left].right = join(spans[left].right, right)
      update(left)
      return left
    }
    spans[right].left = join(left, spans[right].left)
    update(right)
    return right
  }

  private func update(_ slot: Int32) {
    spans[slot].farthest = slot
    widen(slot, by: spans[slot].left)
    widen(slot, by: spans[slot].right)
  }

  private func widen(_ slot: Int32, by child: Int32) {
    guard child != noIndex else { return }
    let other = spans[child].farthest
    if endsBefore(spans[slot].farthest, other) { spans[slot].farthest = other }
  }

  private func endsBefore(_ left: Int32, _ right: Int32) -> Bool {
    if spans[left].isUnbounded { return false }
    return spans[right].isUnbounded
      || compareKeys(spans[left].endBytes, spans[right].endBytes) < 0
  }

  @inline(__always)
  private func ends(_ slot: Int32, after key: UnsafeRawBufferPointer) -> Bool {
    spans[slot].isUnbounded || compareKeys(spans[slot].endBytes, key) > 0
  }

  private func stab(_ slot: Int32, _ key: UnsafeRawBufferPointer, _ body: (Int32) -> Void) {
    guard ends(spans[slot].farthest, after: key) else { return }
    if spans[slot].left != noIndex { stab(spans[slot].left, key, body) }
    guard compareKeys(spans[slot].keyBytes, key) <= 0 else { return }
    if ends(slot, after: key) { body(slot) }
    if spans[slot].right != noIndex { stab(spans[slot].right, key, body) }
  }
}
