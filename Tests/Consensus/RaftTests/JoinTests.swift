import MartletBase
import MartletRaft
import Testing

/// A member that joins a running cluster, and does not know its first configuration.
@Suite("Joining")
struct JoinTests {
  @Test("a joiner refuses the log from its beginning and is sent a snapshot")
  func snapshotFirst() throws {
    var leader = try makeNode(voters: 1...1)
    leader.campaign()
    settle(&leader)
    try leader.propose([SharedBytes([7])])
    settle(&leader)
    let change = ConfChange(.addLearner, MemberID(2))
    try leader.propose(change)
    settle(&leader)
    leader.applyConfChange(change)
    leader.snapshotAvailable(
      LogMark(index: leader.commit, term: leader.term, confState: leader.confState)
    )
    var restored = RestoredState()
    restored.awaitsSnapshot = true
    var joiner = try RaftNode(
      configuration: RaftConfiguration(id: MemberID(2)),
      restored: restored,
      seed: 3
    )
    var snapshot: LogMark?
    for _ in 0..<20 where snapshot == nil {
      leader.tick()
      for message in settle(&leader) where message.to == MemberID(2) {
        snapshot = message.snapshot ?? snapshot
        if message.kind != .snapshot { try joiner.step(message) }
      }
      for message in settle(&joiner) { try leader.step(message) }
      #expect(joiner.lastIndex == .zero)
    }
    let sent = try #require(snapshot)
    #expect(sent.confState.learners == [MemberID(2)])
    var message = RaftMessage(.snapshot, from: MemberID(1), to: MemberID(2), term: leader.term)
    message.snapshot = sent
    try joiner.step(message)
    #expect(joiner.awaitsSnapshot == false)
    #expect(joiner.confState == leader.confState)
  }

  @Test("a late snapshot at index 0 changes nothing in a member that has a membership")
  func lateInitialSnapshot() throws {
    var node = try makeNode(terms: [1, 1])
    var message: RaftMessage = makeMessage(.snapshot, term: 1)
    message.snapshot = LogMark(
      index: .zero,
      term: .zero,
      confState: ConfState(voters: [MemberID(1)])
    )
    try node.step(message)
    #expect(node.snapshotToInstall == nil)
    #expect(node.termsOfLog == [1, 1])
    #expect(node.confState.voters.count == 3)
  }

  @Test("a state that awaits a snapshot holds nothing else")
  func restored() throws {
    var restored = RestoredState(confState: ConfState(voters: [MemberID(1)]))
    restored.awaitsSnapshot = true
    #expect(throws: RestoreError.membership) {
      _ = try RaftNode(
        configuration: RaftConfiguration(id: MemberID(1)),
        restored: restored,
        seed: 1
      )
    }
  }

  /// Processes all Readys as if every write were durable and every entry applied at once. Returns
  /// the messages to send.
  @discardableResult
  private func settle(_ node: inout RaftNode) -> [RaftMessage] {
    var messages: [RaftMessage] = []
    while node.hasReady {
      let ready = node.ready()
      messages += ready.messages
      node.persisted(through: ready.sequence)
      messages += ready.messagesAfterPersist
      if let last = ready.committedEntries.last { node.applied(through: last.index) }
    }
    return messages
  }
}
