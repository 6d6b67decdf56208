import MartletBase
import MartletProto

/// Turns the responses of a watch with fragments into the events of whole revisions, in bounded memory.
///
/// The removal of a directory is one event, however many nodes it had, so the deletions of these nodes need not be kept.
struct RevisionAssembler {
  /// The events of one revision.
  struct Revision {
    let index: Int64
    /// Nil if they do not fit into memory, as when a v3 client has deleted very many files.
    let events: [NodeEvent]?
  }

  /// The changes of a revision that may continue in the next fragment.
  private struct Draft {
    let index: Int64
    /// Nil once they have exceeded the limit.
    var changes: [Mvccpb.Event]? = []
    /// The size of the changes without the largest, which is accepted whatever `--max-request-bytes` allows.
    var bytes = 0
    var largestBytes = 0
    var deletedDirectories: Set<PathPrefix> = []
    /// The deleted directories for which `changes` lacks some of the nodes below them.
    var abridged: Set<PathPrefix> = []
  }

  /// The memory of a change in addition to its keys and values.
  private static let changeBytes: Int = 256

  private let layout: KeyLayout
  private let bytesMax: Int
  private var draft: Draft?

  init(_ layout: KeyLayout, bytesMax: Int) {
    self.layout = layout
    self.bytesMax = bytesMax
  }

  /// Returns the revisions that this response completes.
  mutating func take(_ response: Etcdserverpb.WatchResponse) -> [Revision] {
    var complete: [Revision] = []
    for change in response.events {
      guard let index = change.kv?.modRevision else { continue }
      if let finished = draft, finished.index != index {
        complete.append(finish(finished))
        draft = nil
      }
      var current: Draft = draft.take() ?? Draft(index: index)
      add(change, to: &current)
      draft = current
    }
    if !response.fragment, let finished = draft.take() { complete.append(finish(finished)) }
    return complete
  }

  private func add(_ change: Mvccpb.Event, to draft: inout Draft) {
    guard draft.changes != nil, let pair = change.kv else { return }
    if change.type == .delete, let node = layout.node(at: pair.key) {
      if draft.bytes > bytesMax / 2,
        let directory = node.path.ancestors.first(where: draft.deletedDirectories.contains)
      {
        draft.abridged.insert(directory)
        return
      }
      if node.isDirectory { draft.deletedDirectories.insert(PathPrefix(node.path)) }
    }
    let previousBytes: Int = change.prevKV?.value.count ?? 0
    let bytes: Int = 2 * pair.key.count + pair.value.count + previousBytes + Self.changeBytes
    draft.bytes += min(bytes, draft.largestBytes)
    draft.largestBytes = max(bytes, draft.largestBytes)
    draft.changes?.append(change)
    if draft.bytes > bytesMax { draft.changes = nil }
  }

  private func finish(_ draft: Draft) -> Revision {
    guard let changes = draft.changes else { return Revision(index: draft.index, events: nil) }
    var events: [NodeEvent] = layout.events(at: draft.index, changes)
    // An expiry deletes keys in their order, in which a directory can follow its subdirectories.
    var abridged: Set<PathPrefix> = []
    for directory in draft.abridged {
      for prefix in PathPrefix.all(of: NodePath(directory)).reversed() {
        guard abridged.insert(prefix).inserted else { break }
      }
    }
    for place in events.indices where abridged.contains(PathPrefix(events[place].event.node.path)) {
      events[place].removed = nil
    }
    return Revision(index: draft.index, events: events)
  }
}
