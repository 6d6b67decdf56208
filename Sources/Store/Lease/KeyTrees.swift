import MartletMVCC

/// A key that is attached to a lease.
struct KeyNode {
  var bytes: UnsafeMutableRawPointer?
  var length: UInt32
  var hash: UInt32
  /// The slot of the lease.
  var lease: UInt32
  var parent: UInt32 = KeyTable.none
  var left: UInt32 = KeyTable.none
  var right: UInt32 = KeyTable.none

  var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: bytes, count: Int(length)) }
}

/// Links the nodes of a `KeyTable` into a search tree for each lease. Nodes are named by their positions.
///
/// The trees are treaps: no node has a greater hash than its parent. Clients cannot predict the hashes, so the expected depth
/// is logarithmic whatever the keys and their order.
struct KeyTrees {
  private static let none: UInt32 = KeyTable.none

  let nodes: UnsafeMutableBufferPointer<KeyNode>

  private subscript(node: UInt32) -> KeyNode {
    get { nodes[Int(node)] }
    nonmutating _modify { yield &nodes[Int(node)] }
  }

  // MARK: Reading

  /// The node with the least key of a tree; `none` if the tree is empty.
  func first(under root: UInt32) -> UInt32 {
    var node: UInt32 = root
    while node != Self.none, self[node].left != Self.none { node = self[node].left }
    return node
  }

  /// The node with the next greater key; `none` after the last.
  func next(after start: UInt32) -> UInt32 {
    if self[start].right != Self.none { return first(under: self[start].right) }
    var node: UInt32 = start
    while self[node].parent != Self.none, self[self[node].parent].right == node {
      node = self[node].parent
    }
    return self[node].parent
  }

  /// The first node whose key is not less than `key`; `none` if there is none.
  func first(from key: UnsafeRawBufferPointer, under root: UInt32) -> UInt32 {
    var found: UInt32 = Self.none
    var node: UInt32 = root
    while node != Self.none {
      if compareKeys(self[node].key, key) < 0 {
        node = self[node].right
      } else {
        found = node
        node = self[node].left
      }
    }
    return found
  }

  /// The number of nodes of a tree; nil if their keys or their hashes are out of order.
  func checkedCount(under root: UInt32) -> Int? {
    var count: Int = 0
    var node: UInt32 = first(under: root)
    while node != Self.none {
      let parent: UInt32 = self[node].parent
      guard parent == Self.none ? node == root : self[parent].hash >= self[node].hash else {
        return nil
      }
      let following: UInt32 = next(after: node)
      if following != Self.none, compareKeys(self[node].key, self[following].key) >= 0 {
        return nil
      }
      count += 1
      node = following
    }
    return count
  }

  // MARK: Changes

  /// Adds a node that has no links to a tree that does not have its key.
  func link(_ node: UInt32, root: inout UInt32) {
    var parent: UInt32 = Self.none
    var isLeft: Bool = false
    var child: UInt32 = root
    while child != Self.none {
      parent = child
      isLeft = compareKeys(self[node].key, self[parent].key) < 0
      child = isLeft ? self[parent].left : self[parent].right
    }
    self[node].parent = parent
    if parent == Self.none {
      root = node
    } else if isLeft {
      self[parent].left = node
    } else {
      self[parent].right = node
    }
    while self[node].parent != Self.none, self[self[node].parent].hash < self[node].hash {
      rotateUp(node, root: &root)
    }
  }

  /// Removes a node from its tree.
  func unlink(_ node: UInt32, root: inout UInt32) {
    while self[node].left != Self.none, self[node].right != Self.none {
      let left: UInt32 = self[node].left
      let right: UInt32 = self[node].right
      rotateUp(self[left].hash > self[right].hash ? left : right, root: &root)
    }
    let child: UInt32 = self[node].left != Self.none ? self[node].left : self[node].right
    replace(node, by: child, root: &root)
  }

  /// Moves a node to a position that is not in use.
  func move(_ node: UInt32, to position: UInt32, root: inout UInt32) {
    let moved: KeyNode = self[node]
    self[position] = moved
    replace(node, by: position, root: &root)
    if moved.left != Self.none { self[moved.left].parent = position }
    if moved.right != Self.none { self[moved.right].parent = position }
  }

  /// Makes a node the parent of its parent, and keeps the order of the keys.
  private func rotateUp(_ node: UInt32, root: inout UInt32) {
    let parent: UInt32 = self[node].parent
    replace(parent, by: node, root: &root)
    let inner: UInt32
    if self[parent].left == node {
      inner = self[node].right
      self[parent].left = inner
      self[node].right = parent
    } else {
      inner = self[node].left
      self[parent].right = inner
      self[node].left = parent
    }
    if inner != Self.none { self[inner].parent = parent }
    self[parent].parent = node
  }

  /// Gives the place of `old` under its parent to `new`, which may be `none`.
  private func replace(_ old: UInt32, by new: UInt32, root: inout UInt32) {
    let parent: UInt32 = self[old].parent
    if new != Self.none { self[new].parent = parent }
    if parent == Self.none {
      root = new
    } else if self[parent].left == old {
      self[parent].left = new
    } else {
      self[parent].right = new
    }
  }
}
