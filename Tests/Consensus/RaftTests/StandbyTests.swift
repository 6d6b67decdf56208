import MartletBase
import MartletRaft
import Testing

/// A node that takes committed entries and snapshots from a backup.
@Suite("Standby")
struct StandbyTests {
  private static func mark(_ term: UInt64, _ index: UInt64, voter: UInt64 = 1) -> LogMark {
    LogMark(
      index: LogIndex(index),
      term: Term(term),
      confState: ConfState(voters: [MemberID(voter)])
    )
  }

  private static func entry(_ term: UInt64, _ index: UInt64) -> Entry {
    Entry(term: Term(term), index: LogIndex(index), payload: .empty)
  }

  /// Node 9, which has installed a snapshot at entry 10 of term 3.
  private func makeStandby() throws -> RaftNode {
    var restored = RestoredState()
    restored.awaitsSnapshot = true
    let configuration = RaftConfiguration(id: MemberID(9))
    var node = try RaftNode(configuration: configuration, restored: restored, seed: 1)
    #expect(throws: RaftError.malformed) { try node.follow(committed: [Self.entry(1, 1)]) }
    try node.follow(snapshot: Self.mark(3, 10))
    let ready = node.ready()
    #expect(ready.snapshotToInstall == Self.mark(3, 10))
    node.snapshotInstalled(at: LogIndex(10))
    node.persisted(through: ready.sequence)
    return node
  }

  @Test func appliesEntriesOnceTheyAreDurableAndSendsNothing() throws {
    var node = try makeStandby()
    try node.follow(committed: [Self.entry(3, 11), Self.entry(5, 12)])
    for _ in 0..<100 { node.tick() }
    let written = node.ready()
    #expect(written.hardState == HardState(term: Term(5), vote: .none, commit: LogIndex(12)))
    #expect(written.committedEntries.isEmpty)
    #expect(written.messages.isEmpty && written.messagesAfterPersist.isEmpty)
    node.persisted(through: written.sequence)
    let applied = node.ready().committedEntries.map(\.index)
    #expect(applied == [LogIndex(11), LogIndex(12)])
  }

  @Test func rejectsWhatDoesNotContinueItsLog() throws {
    var node = try makeStandby()
    for entries in [
      [Self.entry(3, 10)], [Self.entry(2, 11)], [Self.entry(3, 11), Self.entry(3, 13)],
      [Self.entry(.max, 11)],
    ] {
      #expect(throws: RaftError.self) { try node.follow(committed: entries) }
    }
    for mark in [
      Self.mark(3, 10), Self.mark(2, 20), Self.mark(3, .max), Self.mark(3, 20, voter: 9),
    ] {
      #expect(throws: RaftError.self) { try node.follow(snapshot: mark) }
    }
    let hasReady = node.hasReady
    #expect(!hasReady)
  }
}
