import MartletProto

/// An event as watchers get it.
struct NodeEvent: Sendable {
  let event: KeysEvent
  /// The nodes that were in a directory which this event removed; nil if they were too many to list.
  var removed: [NodePath]?
  /// The event as a line of JSON.
  let json: [UInt8]
  /// False when the previous state of the node is compacted. Such an event must not reach a client.
  var isComplete = true

  init(_ event: KeysEvent, removed: [NodePath] = []) {
    self.event = event
    self.removed = removed
    json = event.json()
  }

  /// Whether a watcher of a path receives the event from the history. Hidden nodes are not left out
  /// there, as in etcd.
  func concerns(_ path: NodePath, isRecursive: Bool) -> Bool {
    let node = event.node.path
    if node == path || (isRecursive && path.contains(node)) { return true }
    let isDirectoryGone = [.delete, .expire].contains(event.action) && event.node.isDirectory
    return isDirectoryGone && node.contains(path)
  }
}

extension KeyLayout {
  /// Converts one revision's changes to watcher events: one for each request of the v2 API, and
  /// none for changes that watchers cannot see.
  func events(at revision: Int64, _ changes: some Sequence<Mvccpb.Event>) -> [NodeEvent] {
    var puts: [(node: StoredNode, previous: StoredNode?)] = []
    var deletions: [StoredNode] = []
    var deletion: KeysEvent.Action?
    var compacted: Set<NodePath> = []
    for change in changes {
      guard let pair = change.kv else { continue }
      let previous = change.prevKV.flatMap { StoredNode($0, in: self) }
      if change.prevKV == nil, change.type == .delete || pair.version > 1,
        let path = node(at: pair.key)?.path
      {
        compacted.insert(path)
      }
      if change.type == .delete {
        if let node = previous ?? StoredNode(pair, in: self) { deletions.append(node) }
      } else if pair.key == deletionNote {
        deletion =
          KeysEvent.Action(rawValue: String(decoding: pair.value, as: UTF8.self)) ?? .delete
      } else if let node = StoredNode(pair, in: self) {
        puts.append((node, previous))
      }
    }
    var events = puts.compactMap { put, previous -> NodeEvent? in
      guard let action = KeysEvent.Action(put.record.action), !put.record.isRefresh else {
        return nil
      }
      var node = put.shown
      node.modifiedIndex = revision
      // A directory may have replaced a file.
      let replaced = previous ?? deletions.first { $0.path == put.path }
      let event = KeysEvent(
        action: action,
        node: node,
        previous: action == .create ? nil : replaced?.shown,
        index: revision
      )
      return NodeEvent(event)
    }
    if puts.isEmpty || deletion != nil {
      events += self.events(at: revision, deletion, of: deletions)
    }
    for place in events.indices where compacted.contains(events[place].event.node.path) {
      events[place].isComplete = false
    }
    return events
  }

  /// One event for each deleted node whose parent remains. `action` is nil when the revision has no deletion note.
  private func events(
    at revision: Int64,
    _ action: KeysEvent.Action?,
    of deletions: [StoredNode]
  ) -> [NodeEvent] {
    let directories = Set(deletions.lazy.filter(\.isDirectory).map { PathPrefix($0.path) })
    var below: [PathPrefix: [NodePath]] = [:]
    var tops: [StoredNode] = []
    for node in deletions {
      if let top = node.path.ancestors.first(where: directories.contains) {
        below[top, default: []].append(node.path)
      } else {
        tops.append(node)
      }
    }
    return tops.map { top in
      let action = action ?? (top.lease == 0 ? .delete : .expire)
      let event = KeysEvent(deletion: action, of: top, at: revision)
      return NodeEvent(event, removed: below[PathPrefix(top.path)] ?? [])
    }
  }
}
