import MartletProto
import Testing

@testable import MartletV2Keys

@Suite struct NodeEventTests {
  private let layout = KeyLayout()

  private func path(_ text: String) -> NodePath { NodePath(cleaning: text.utf8) }

  private func put(_ text: String, _ record: NodeRecord, directory: Bool = false) -> Mvccpb.Event {
    let key = directory ? layout.directory(path(text)) : layout.file(path(text))
    return Mvccpb.Event(kv: Mvccpb.KeyValue(key: key, modRevision: 9, value: record.encoded))
  }

  private func deletion(_ text: String, directory: Bool = false) -> Mvccpb.Event {
    let key = directory ? layout.directory(path(text)) : layout.file(path(text))
    return Mvccpb.Event(
      type: .delete,
      kv: Mvccpb.KeyValue(key: key, modRevision: 9),
      prevKV: Mvccpb.KeyValue(key: key, modRevision: 5, lease: 7)
    )
  }

  private func note(_ action: String) -> Mvccpb.Event {
    let pair = Mvccpb.KeyValue(key: layout.deletionNote, modRevision: 9, value: Array(action.utf8))
    return Mvccpb.Event(kv: pair)
  }

  /// Directories that are made for a new node cause no events.
  @Test func directoriesOnTheWayAreNoEvents() {
    let events = layout.events(in: [
      put("/a", NodeRecord(value: [], action: .none), directory: true),
      put("/a/b", NodeRecord(value: [1], action: .create)),
    ])
    #expect(events.map(\.event.node.path) == [path("/a/b")])
    #expect(events.first?.event.action == .create)
  }

  /// Deleting a directory is a single event, which lists the nodes that were removed with it.
  @Test func whatGoesWithItsDirectoryIsOneEvent() {
    let changes = [
      deletion("/a-b"), deletion("/a", directory: true), deletion("/a/b", directory: true),
      deletion("/a/b/c"), deletion("/a/x"),
    ]
    for (note, action) in [(nil, KeysEvent.Action.expire), ("delete", .delete)] {
      let events = layout.events(in: changes + (note.map { [self.note($0)] } ?? []))
      #expect(events.map(\.event.node.path) == [path("/a-b"), path("/a")])
      #expect(events.allSatisfy { $0.event.action == action })
      #expect(events.last?.removed == [path("/a/b"), path("/a/b/c"), path("/a/x")])
    }
  }

  @Test func anEventWithoutItsPreviousNodeIsIncomplete() {
    var (deleted, replaced) = (deletion("/a"), put("/a", NodeRecord(value: [1])))
    #expect(layout.events(in: [deleted]).map(\.isComplete) == [true])
    #expect(layout.events(in: [replaced]).map(\.isComplete) == [true])
    deleted.prevKV = nil
    replaced.kv?.version = 2
    #expect(layout.events(in: [deleted]).map(\.isComplete) == [false])
    #expect(layout.events(in: [replaced]).map(\.isComplete) == [false])
  }

  @Test func aRefreshIsNoEvent() {
    var record = NodeRecord(value: [1])
    record.isRefresh = true
    #expect(layout.events(in: [put("/a", record)]).isEmpty)
  }

  @Test func theHistoryForgetsItsBeginning() {
    var history = EventHistory(after: 0)
    let node = Node(path: path("/a"), isDirectory: false, modifiedIndex: 1, createdIndex: 1)
    for index in 1...5000 as ClosedRange<Int64> {
      history.append(NodeEvent(KeysEvent(action: .set, node: node, index: index)))
    }
    #expect(history.lastIndex == 5000)
    #expect(history.firstIndex > 3000 && history.firstIndex < 4002)
    #expect(history.events(from: history.firstIndex).count == Int(5001 - history.firstIndex))
    #expect(history.events(from: 4999).map(\.event.index) == [4999, 5000])
  }

  @Test func theHistoryDoesNotKeepWhatWasInADirectory() {
    var history = EventHistory(after: 8)
    let changes = [deletion("/a", directory: true), deletion("/a/b"), note("delete")]
    for event in layout.events(in: changes) {
      #expect(event.removed == [path("/a/b")])
      history.append(event)
    }
    #expect(history.events(from: 9).map(\.removed) == [[]])
  }
}
