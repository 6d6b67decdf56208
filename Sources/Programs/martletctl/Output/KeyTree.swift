/// Draws keys and values as a tree, in whatever order they come: the parts between slashes are in the order in which
/// they first appear. `TreeWriter` draws keys that are in order, without having them all in memory.
struct KeyTree {
  private final class Node {
    var value: [UInt8]?
    /// The children, in the order in which they were added.
    var children: [(name: [UInt8], node: Node)] = []
    private var places: [[UInt8]: Int] = [:]

    func child(_ name: [UInt8]) -> Node {
      if let place = places[name] { return children[place].node }
      let node = Node()
      places[name] = children.count
      children.append((name, node))
      return node
    }
  }

  private let root = Node()

  init(_ pairs: [(key: [UInt8], value: [UInt8])]) {
    for (key, value) in pairs {
      var node = root
      var start = 0
      for (end, _) in TreeStyle.parts(of: key) {
        node = node.child(Array(key[start..<end]))
        start = end
      }
      node.value = value
    }
  }

  func lines(_ style: TreeStyle) -> [UInt8] {
    var text: [UInt8] = []
    // The nodes that are not drawn yet; the next one is at the end.
    var stack: [(node: Node, name: [UInt8], ancestors: [Bool], isLast: Bool)] =
      root.children.reversed().map { ($0.node, $0.name, [], true) }
    while let (node, name, ancestors, isLast) = stack.popLast() {
      style.append(name, node.value, below: ancestors, isLast: isLast, to: &text)
      for (index, child) in node.children.enumerated().reversed() {
        stack.append(
          (child.node, child.name, ancestors + [isLast], index == node.children.count - 1)
        )
      }
    }
    return text
  }
}
