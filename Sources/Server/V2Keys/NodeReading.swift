import MartletProto
import MartletRPC

extension StoreCalls {
  /// The node that a `GET` asks for, with what is in it when it is a directory.
  func read(_ request: KeysRequest) async throws(KeysError) -> KeysEvent {
    let path = request.path
    let isSerializable = !request.isQuorum
    if !path.isRoot, let event = event(try await file(request), path) { return event }
    // Not where the event loop may have to wait for it.
    return try await withTaskExecutorPreference(globalConcurrentExecutor) {
      () async throws(KeysError) in
      try await list(path, isRecursive: request.isRecursive, isSerializable: isSerializable)
    }
  }

  /// Serves a `GET` of a node that is not a directory and that the member can read without a wait; nil for other nodes.
  func readAtOnce(_ request: KeysRequest) -> KeysEvent? {
    guard !request.path.isRoot, let answer = host.read(fileRequest(request)) else { return nil }
    return event(answer, request.path)
  }

  private func file(_ request: KeysRequest) async throws(KeysError) -> Etcdserverpb.RangeResponse {
    var wanted = fileRequest(request)
    if let answer = host.read(wanted) { return answer }
    if request.isQuorum {
      // Waits for the leader outside of the queue. After that, a serializable read suffices.
      _ = try await currentIndex(isSerializable: false)
      wanted.serializable = true
      if let answer = host.read(wanted) { return answer }
    }
    await fileReads.enter()
    defer { fileReads.leave() }
    return try await range(wanted)
  }

  private func fileRequest(_ request: KeysRequest) -> Etcdserverpb.RangeRequest {
    Etcdserverpb.RangeRequest(key: layout.file(request.path), serializable: !request.isQuorum)
  }

  /// Nil when there is no file at the path.
  private func event(_ answer: Etcdserverpb.RangeResponse, _ path: NodePath) -> KeysEvent? {
    answer.kvs.first.map {
      let node = StoredNode($0, path: path, isDirectory: false).shown
      return KeysEvent(action: .get, node: node, index: answer.header?.revision ?? 0)
    }
  }

  /// A directory; or the file that has come into its place meanwhile.
  private func list(
    _ path: NodePath,
    isRecursive: Bool,
    isSerializable: Bool
  ) async throws(KeysError) -> KeysEvent {
    var node = Node(path: path, isDirectory: true, modifiedIndex: 0, createdIndex: 0)
    let index: Int64
    if path.isRoot {
      let root = Etcdserverpb.RangeRequest(key: layout.root, serializable: isSerializable)
      index = try await range(root).header?.revision ?? 0
    } else {
      let place = try await locate(path, isSerializable: isSerializable)
      node = try place.existing().shown
      index = place.revision
      guard node.isDirectory else { return KeysEvent(action: .get, node: node, index: index) }
    }
    let span = isRecursive ? layout.subtree(of: path) : layout.children(of: path)
    // This member has reached that index, so a serializable read suffices.
    let (pairs, share) = try await pairs(
      Etcdserverpb.RangeRequest(
        key: span.key,
        rangeEnd: span.end,
        revision: index,
        serializable: true
      )
    )
    var tree = NodeTree(pairs.compactMap { StoredNode($0, in: layout) })
    tree.fill(&node)
    return KeysEvent(action: .get, node: node, index: index, share: share)
  }

  /// The pairs of a range, with what they take of the member's memory if they are many.
  func pairs(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(KeysError) -> ([Mvccpb.KeyValue], ListBudget.Share?) {
    if let answer = host.read(request) { return (answer.kvs, nil) }
    await listReads.enter()
    defer { listReads.leave() }
    let share = ListBudget.Share(of: lists)
    var pairs: [Mvccpb.KeyValue] = []
    do throws(RPCError) {
      let answers = try await KVClient(client).rangeStream(request)
      var iterator = answers.makeAsyncIterator()
      while let answer = try await iterator.next(isolation: nil) {
        let more = answer.rangeResponse?.kvs ?? []
        let bytes: Int = more.reduce(0) { $0 + $1.key.count + $1.value.count + Self.pairBytes }
        guard share.take(bytes, freeBytes: host.freeMemoryBytes) else {
          throw RPCError(Self.tooLittleMemory, mayHaveBeenProcessed: true)
        }
        pairs += more
      }
    } catch {
      throw KeysError(error)
    }
    return (pairs, share)
  }

  /// The overhead of a pair in addition to its key and value.
  private static let pairBytes = 128
  private static let tooLittleMemory: RPCStatus = .resourceExhausted(
    "martlet: the directory listings in progress need too much memory; list fewer nodes at a time, or add memory"
  )
}

/// Nodes by the directories that they are in.
struct NodeTree {
  private var nodes: [NodePath: [Node]] = [:]

  init(_ stored: [StoredNode]) {
    for node in stored where node.path.name.first != UInt8(ascii: "_") {
      nodes[node.path.parent, default: []].append(node.shown)
    }
  }

  /// Puts into a directory what is in it, sorted by name.
  mutating func fill(_ directory: inout Node) {
    guard var children = nodes.removeValue(forKey: directory.path) else { return }
    children.sort { $0.path.bytes.lexicographicallyPrecedes($1.path.bytes) }
    for place in children.indices where children[place].isDirectory {
      fill(&children[place])
    }
    directory.children = children
  }
}
