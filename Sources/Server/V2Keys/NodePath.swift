/// The path of a node, as `/app/db`; the root's is empty. Bytes, because names need not be UTF-8.
struct NodePath: Hashable, Sendable {
  /// Begins with a slash and has no empty, `.` or `..` part; empty for the root.
  let bytes: [UInt8]

  static let root = NodePath(cleaned: [])

  /// Every node has fewer components than this, which bounds the recursion of listings. Requests for deeper paths are rejected.
  static let depthMax = 1024

  private init(cleaned bytes: [UInt8]) {
    self.bytes = bytes
  }

  init(_ prefix: PathPrefix) {
    bytes = Array(prefix.bytes)
  }

  /// Nil unless the path is obviously clean, as nearly all are.
  init?(clean text: some Collection<UInt8>) {
    guard Self.isClean(text) else { return nil }
    bytes = Array(text)
  }

  /// Normalizes any text to an absolute path, as Go's `path.Clean` does.
  init(cleaning text: some Collection<UInt8>) {
    if let path = NodePath(clean: text) {
      self = path
      return
    }
    var parts: [ArraySlice<UInt8>] = []
    for part in Array(text).split(separator: Self.slash) {
      if part == [Self.dot] { continue }
      if part == [Self.dot, Self.dot] {
        _ = parts.popLast()
      } else {
        parts.append(part)
      }
    }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count + 1)
    for part in parts {
      bytes.append(Self.slash)
      bytes += part
    }
    self.bytes = bytes
  }

  /// Whether a path is obviously clean. Most are, and need not be split.
  private static func isClean(_ text: some Collection<UInt8>) -> Bool {
    // The previous byte. A dot after a slash may begin a `.` or `..` component.
    var previous: UInt8?
    for byte in text {
      if previous == nil, byte != slash { return false }
      if previous == slash, byte == slash || byte == dot { return false }
      previous = byte
    }
    return previous != slash
  }

  var isRoot: Bool { bytes.isEmpty }

  /// The offset of the name, after the last slash; 0 for the root.
  private var nameStart: Int { (bytes.lastIndex(of: Self.slash) ?? -1) + 1 }

  var name: ArraySlice<UInt8> { bytes[nameStart...] }

  /// The parent directory. The root is its own parent.
  var parent: NodePath { NodePath(cleaned: Array(bytes.prefix(max(nameStart - 1, 0)))) }

  /// The number of components.
  var depth: Int { bytes.count { $0 == Self.slash } }

  /// The directories between the root and this node, in descending order.
  var ancestors: ArraySlice<PathPrefix> { PathPrefix.all(of: self).dropFirst().dropLast() }

  /// A node in this directory. `name` must not be empty, nor have a slash.
  func child(_ name: some Collection<UInt8>) -> NodePath {
    NodePath(cleaned: bytes + [Self.slash] + name)
  }

  /// Whether this is `other` or one of its ancestors.
  func contains(_ other: NodePath) -> Bool {
    other.bytes.starts(with: bytes)
      && (other.bytes.count == bytes.count || other.bytes[bytes.count] == Self.slash)
  }

  /// The ancestors, including the root, whose recursive watchers get this node's events. A name that begins with `_` hides the
  /// node from all directories above that name.
  var notifiedAncestors: ArraySlice<PathPrefix> {
    let all: [PathPrefix] = PathPrefix.all(of: self)
    let lastHiding: Int? = all.dropLast().lastIndex { bytes[$0.bytes.count + 1] == Self.underscore }
    return all.dropLast().dropFirst(lastHiding.map { $0 + 1 } ?? 0)
  }

  /// The path in error messages.
  var text: [UInt8] { isRoot ? [Self.slash] : bytes }

  private static let slash = UInt8(ascii: "/")
  private static let dot = UInt8(ascii: ".")
  private static let underscore = UInt8(ascii: "_")
}
