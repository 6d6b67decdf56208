/// The nodes that a v2 permission covers: one node or, with a trailing star, all whose paths have
/// that prefix.
struct PathPattern: Hashable, Sendable {
  let text: String

  /// As `/*`: everything.
  static let everything = PathPattern(text: "/*")

  /// The ranges of keys in the store that the pattern stands for. The first one alone names it, see `init(_:in:)`.
  func ranges(in layout: KeyLayout) -> [KeyLayout.Span] {
    guard text.utf8.last == UInt8(ascii: "*") else {
      let path = NodePath(cleaning: text.utf8)
      return [(path.isRoot ? layout.root : layout.file(path), [])]
    }
    let start = Array(text.utf8.dropLast())
    // The last part is only the beginning of names, so the dot of `/a/.*` must stay.
    let nameStart: Int = (start.lastIndex(of: UInt8(ascii: "/")) ?? -1) + 1
    let directory = NodePath(cleaning: start[..<nameStart])
    // All that is in a directory, however deep; or nodes by the beginning of their names and what is in them.
    guard nameStart < start.count else { return [layout.subtree(of: directory)] }
    let path: NodePath = directory.child(start[nameStart...])
    let inside = layout.subtree(of: path).key.dropLast()
    return [KeyLayout.span(layout.file(path)), KeyLayout.span(Array(inside))]
  }
}

extension PathPattern {
  /// The pattern that a permission was made for; nil for the others of one pattern, and for what no pattern
  /// stands for.
  init?(_ permission: V2Rights.Permission, in layout: KeyLayout) {
    guard let path = layout.path(of: permission.key) else { return nil }
    let text = String(decoding: path, as: UTF8.self)
    if permission.rangeEnd.isEmpty {
      self.init(text: text)
    } else {
      let span = KeyLayout.span(permission.key)
      guard permission.rangeEnd == span.end else { return nil }
      self.init(text: text + "*")
    }
    let isSame = ranges(in: layout).first.map {
      $0.key == permission.key && $0.end == permission.rangeEnd
    }
    guard isSame == true else { return nil }
  }
}
