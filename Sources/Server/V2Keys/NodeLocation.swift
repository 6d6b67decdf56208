import MartletProto

/// The node at a path and its existing ancestors, read at approximately one revision. A write that
/// depends on them must compare them again.
struct NodeLocation: Sendable {
  private(set) var path: NodePath
  /// The path that was read. It differs from `path` after `become`.
  let wanted: NodePath
  /// The store's index.
  var revision: Int64
  var file: StoredNode?
  var directory: StoredNode?
  /// The deepest existing ancestor; nil for the root.
  var lastDirectory: StoredNode?
  /// The ancestors below `lastDirectory`, which do not exist, in descending order.
  var missing: ArraySlice<PathPrefix> = []
  /// A file in the place of an ancestor.
  var obstacle: StoredNode?

  var node: StoredNode? { file ?? directory }

  init(path: NodePath, revision: Int64) {
    self.path = path
    wanted = path
    self.revision = revision
  }

  /// Changes to another node of the same directory, one that does not exist.
  mutating func become(_ name: [UInt8]) {
    path = path.parent.child(name)
    file = nil
    directory = nil
  }

  /// Returns the node, or throws etcd's error for a missing one.
  func existing() throws(KeysError) -> StoredNode {
    try checkParents()
    guard let node else {
      throw KeysError(
        .keyNotFound,
        (missing.first.map { NodePath($0) } ?? path).text,
        index: revision
      )
    }
    return node
  }

  /// Throws if an ancestor is a file.
  func checkParents() throws(KeysError) {
    if let obstacle { throw KeysError(.notDirectory, obstacle.path.text, index: revision) }
  }
}

extension StoreCalls {
  /// The store's index.
  func currentIndex(isSerializable: Bool = false) async throws(KeysError) -> Int64 {
    let request = Etcdserverpb.RangeRequest(
      key: layout.deletionNote,
      serializable: isSerializable,
      keysOnly: true
    )
    return try await range(request).header?.revision ?? 0
  }

  /// Reads the state of a path other than the root.
  func locate(
    _ path: NodePath,
    isSerializable: Bool = false
  ) async throws(KeysError) -> NodeLocation {
    let parent = path.parent
    var operations: [Etcdserverpb.RequestOp] = [
      .read(layout.file(path), isSerializable: isSerializable),
      .read(layout.directory(path), isSerializable: isSerializable),
    ]
    if !parent.isRoot {
      operations.append(.read(layout.directory(parent), isSerializable: isSerializable))
    }
    let answer = try await transact(Etcdserverpb.TxnRequest(success: operations))
    var place = NodeLocation(path: path, revision: answer.revision)
    place.file = answer.pairs(0).first.map { StoredNode($0, path: path, isDirectory: false) }
    place.directory = answer.pairs(1).first.map { StoredNode($0, path: path, isDirectory: true) }
    place.lastDirectory = answer.pairs(2).first.map {
      StoredNode($0, path: parent, isDirectory: true)
    }
    if place.lastDirectory == nil, !parent.isRoot {
      try await findAncestors(&place, isSerializable: isSerializable)
    }
    return place
  }

  /// Finds the deepest existing ancestor of a node whose parent is missing. One transaction reads all ancestors of an ordinary
  /// path. A long path is bisected first, which is possible because the ancestors of an existing node exist.
  private func findAncestors(
    _ place: inout NodeLocation,
    isSerializable: Bool
  ) async throws(KeysError) {
    let ancestors: ArraySlice<PathPrefix> = place.path.ancestors
    // Invariant: the ancestors before this range exist, and those after it do not.
    var unknown: Range<Int> = ancestors.indices
    while !unknown.isEmpty {
      let middle: Int = unknown.lowerBound + unknown.count / 2
      let isShort: Bool = batch(of: ancestors[unknown]).count == unknown.count
      let probed: [NodePath] = ancestors[isShort ? unknown : middle..<middle + 1].map {
        NodePath($0)
      }
      let first: Int = isShort ? unknown.lowerBound : middle
      let reads: [Etcdserverpb.RequestOp] =
        probed.flatMap { [layout.directory($0), layout.file($0)] }
        .map { .read($0, isSerializable: isSerializable) }
      let response = try await transact(Etcdserverpb.TxnRequest(success: reads))
      place.revision = response.revision
      for (offset, ancestor) in probed.enumerated().reversed() {
        if let pair = response.pairs(2 * offset).first {
          place.lastDirectory = StoredNode(pair, path: ancestor, isDirectory: true)
          unknown = first + offset + 1..<unknown.upperBound
          break
        }
        if let pair = response.pairs(2 * offset + 1).first {
          place.obstacle = StoredNode(pair, path: ancestor, isDirectory: false)
          return
        }
        unknown = unknown.lowerBound..<first + offset
      }
    }
    place.missing = ancestors[unknown.lowerBound...]
  }

  /// The first of these directories that one transaction may read or create; at least one, if there are any.
  func batch(of directories: ArraySlice<PathPrefix>) -> ArraySlice<PathPrefix> {
    // A read takes two operations for each directory, and a write needs the other half for its node.
    var batch = directories.prefix(max(1, min(Self.batchCountMax, operationsMax / 2)))
    while batch.count > 1, batch.pathBytes > Self.batchBytesMax { batch = batch.dropLast() }
    return batch
  }

  private static let batchCountMax: Int = 32
  private static let batchBytesMax: Int = 64 << 10
}
