/// The path of a node or of one of its ancestors, as a slice of the node's path with a precomputed hash.
///
/// Copying or hashing each ancestor separately would cost the depth of the path times its length.
struct PathPrefix: Hashable, Sendable {
  /// Empty for the root.
  let bytes: ArraySlice<UInt8>
  private let digest: Int

  /// The whole path.
  init(_ path: NodePath) {
    let all: [PathPrefix] = Self.all(of: path)
    self = all[all.count - 1]
  }

  private init(bytes: ArraySlice<UInt8>, digest: Int) {
    self.bytes = bytes
    self.digest = digest
  }

  /// The root, the other ancestors in descending order, and the path itself. The cost is linear in the length of the path.
  static func all(of path: NodePath) -> [PathPrefix] {
    var hasher = Hasher()
    var prefixes: [PathPrefix] = [PathPrefix(bytes: [], digest: 0)]
    for name in path.bytes.split(separator: UInt8(ascii: "/")) {
      hasher.combine(name.count)
      name.withUnsafeBytes { hasher.combine(bytes: $0) }
      let copy: Hasher = hasher
      prefixes.append(PathPrefix(bytes: path.bytes[..<name.endIndex], digest: copy.finalize()))
    }
    return prefixes
  }

  static func == (left: PathPrefix, right: PathPrefix) -> Bool {
    left.digest == right.digest && left.bytes == right.bytes
  }

  func hash(into hasher: inout Hasher) {
    hasher.combine(digest)
  }
}

extension ArraySlice<PathPrefix> {
  /// The total length of the paths.
  var pathBytes: Int { reduce(0) { $0 + $1.bytes.count } }
}
