import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// Proposals that followers forward to the leader.
struct ForwardingTests {
  @Test func aFollowersWriteIsAnsweredWhereItCame() throws {
    let cluster = try DirectCluster()
    _ = try cluster.elect()
    for (call, node) in cluster.nodes.enumerated() {
      cluster.put("k\(call)", call: UInt64(call), at: node)
    }
    cluster.settle()
    // The followers learn of the commit with the next heartbeat.
    cluster.pass(ticks: 2)
    for (call, node) in cluster.nodes.enumerated() {
      #expect(node.answers.map(\.call) == [UInt64(call)])
      #expect(node.answers.allSatisfy { $0.error == nil })
      #expect(node.store.currentRevision.rawValue == 4)
    }
    #expect(Set(cluster.nodes.map(\.store.stateHash)).count == 1)
  }

  @Test func aRepeatedMessageIsProposedOnce() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.put("a", call: 1, at: follower)
    cluster.turn(follower)
    let message = try #require(cluster.wires.first { $0.kind == .propose })
    cluster.settle()
    try leader.machine.receive(message)
    cluster.pass(ticks: 2)
    // The message is not proposed again either when it arrives late, in another term.
    let other = try #require(cluster.followers.last)
    let id = try #require(cluster.id(of: other))
    _ = leader.machine.transferLeadership(to: id)
    cluster.pass(ticks: 3)
    #expect(cluster.leader === other)
    var late = message
    late.to = id
    try other.machine.receive(late)
    try leader.machine.receive(message)
    cluster.pass(ticks: 2)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision.rawValue == 2 })
  }

  /// When the stream to the leader breaks and a new one is made in the same term, the follower finds out
  /// what was lost and sends it again.
  @Test(arguments: [true, false]) func whatANewStreamBringsIsDoneOnce(isLost: Bool) throws {
    let cluster = try DirectCluster()
    cluster.repeatsLost = true
    let leader = try cluster.elect()
    let term = leader.machine.status.term
    let follower = try #require(cluster.followers.first)
    for call in 1...5 {
      cluster.put("k\(call)", call: UInt64(call), at: follower)
      cluster.turn(follower)
    }
    #expect(cluster.wires.count { $0.kind == .propose } == 5)
    if isLost { cluster.wires.removeAll { $0.kind == .propose } }
    // A new stream to another member changes nothing.
    let other = try #require(cluster.followers.last)
    follower.machine.peerConnected(try #require(cluster.id(of: other)))
    cluster.turn(follower)
    #expect(cluster.wires.count { $0.kind == .propose } == (isLost ? 0 : 5))
    follower.machine.peerConnected(try #require(cluster.id(of: leader)))
    cluster.settle()
    cluster.pass(ticks: 3)
    #expect(follower.answers.map(\.call) == Array(1...5))
    #expect(follower.answers.allSatisfy { $0.error == nil })
    #expect(leader.machine.status.term == term)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision.rawValue == 6 })
    // Nothing is left to ask about.
    follower.machine.peerConnected(try #require(cluster.id(of: leader)))
    cluster.turn(follower)
    #expect(!cluster.wires.contains { $0.kind == .propose })
  }

  /// The checkpoints that one stream of renewals proposes have the same handle. Nothing of what is in a message
  /// with one of them is taken for lost, however often the follower asks.
  @Test func writesBesideCheckpointsAreDoneOnce() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    for call: UInt64 in 1...3 {
      var batch = ProposalBatch(epoch: follower.epoch)
      Etcdserverpb.PutRequest(key: [1], value: [UInt8(call)]).encoded().withUnsafeBytes {
        batch.append(.put, handle: RequestHandle(loop: 0, call: call), request: $0)
      }
      let checkpoint = Etcdserverpb.LeaseCheckpoint(id: 5)
      Etcdserverpb.LeaseCheckpointRequest(checkpoints: [checkpoint]).encoded().withUnsafeBytes {
        batch.append(.leaseCheckpoint, handle: RequestHandle(loop: 0, call: 9), request: $0)
      }
      follower.propose(batch.take(), call: call)
      cluster.turn(follower)
      follower.machine.peerConnected(try #require(cluster.id(of: leader)))
      cluster.turn(follower)
    }
    cluster.settle()
    cluster.pass(ticks: 40)
    #expect(follower.notDone.isEmpty)
    #expect(follower.answers.map(\.call) == [1, 9, 2, 9, 3, 9])
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision.rawValue == 4 })
  }

  /// A leader whose buffers are full drops messages without an answer. The next answer shows that.
  @Test func whatIsLostInSilenceIsSaidAgain() throws {
    let cluster = try DirectCluster()
    cluster.repeatsLost = true
    let leader = try cluster.elect()
    let term = leader.machine.status.term
    let follower = try #require(cluster.followers.first)
    cluster.isLost = { $0.kind == .propose }
    cluster.put("a", call: 1, at: follower)
    cluster.settle()
    cluster.isLost = { _ in false }
    cluster.put("b", call: 2, at: follower)
    cluster.settle()
    cluster.pass(ticks: 2)
    #expect(follower.answers.map(\.call) == [2, 1])
    // When no other write follows, an empty block does.
    cluster.isLost = { $0.kind == .propose }
    cluster.put("c", call: 3, at: follower)
    cluster.settle()
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 12)
    #expect(follower.answers.map(\.call) == [2, 1, 3])
    #expect(leader.machine.status.term == term)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision.rawValue == 4 })
  }

  /// A request that a later one has overtaken is dropped, since the follower may be repeating its writes.
  @Test func overtakenAndDuplicatedRequestsAreAppliedOnce() throws {
    let cluster = try DirectCluster()
    cluster.repeatsLost = true
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.pass(ticks: 3)
    for call: UInt64 in 1...2 {
      cluster.put("a", call: call, at: follower)
      cluster.turn(follower)
    }
    let requests = cluster.wires
    cluster.wires = requests.reversed() + requests
    cluster.pass(ticks: 5)
    cluster.wires = requests
    cluster.pass(ticks: 5)
    #expect(follower.answers.map(\.call) == [2, 1])
    #expect(leader.store.currentRevision.rawValue == 3)
  }

  /// A write whose acceptance is lost is not made again.
  @Test func aLostAcceptanceRepeatsNothing() throws {
    let cluster = try DirectCluster()
    cluster.repeatsLost = true
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    for call: UInt64 in 1...2 {
      cluster.put("a", call: call, at: follower)
      cluster.turn(follower)
      cluster.isLost = { $0.kind == .appResp || ($0.kind == .propose && call == 1) }
      cluster.settle()
      cluster.isLost = { _ in false }
    }
    #expect(follower.notDone.isEmpty)
    cluster.pass(ticks: 25)
    #expect(follower.answers.map(\.call) == [1, 2])
    #expect(leader.store.currentRevision.rawValue == 3)
  }

  /// The second leader commits nothing. The first one returns, and has the write beyond the end of the second one's log.
  @Test func aWriteOfAnEarlierTermIsNotLostWithASkippedBlock() throws {
    let cluster = try DirectCluster()
    let first: DirectCluster.Node = try cluster.elect()
    cluster.pass(ticks: 3)
    let follower: DirectCluster.Node = cluster.followers[0]
    let id: MemberID = try #require(cluster.id(of: follower))
    let second: MemberID = try #require(cluster.id(of: cluster.followers[1]))
    var appends: [RaftMessage] = []
    cluster.isLost = { message in
      if message.kind == .app, message.to == id { appends.append(message) }
      return message.kind == .app
    }
    for call: UInt64 in 1...2 { cluster.put("filler", call: call, at: first) }
    cluster.settle()
    let fillerEnd: LogIndex = first.machine.status.lastIndex
    cluster.put("write", call: 1, at: follower)
    cluster.settle()
    try #require(appends.count == 2)

    let term: Term = first.machine.status.term.next
    try follower.machine.receive(RaftMessage(.heartbeat, from: second, to: id, term: term))
    cluster.put("skipped", call: 2, at: follower)
    cluster.put("accepted", call: 3, at: follower)
    cluster.turn(follower)
    var response: ProposalMessage = try #require(cluster.wires.compactMap(\.proposal).last)
    response.content = .accepted(lastIndex: fillerEnd)
    try follower.machine.receive(RaftMessage(response, from: second, to: id))

    cluster.cutOff(follower)
    for var append in appends {
      // A report covers all earlier blocks, so the write would be repeated.
      #expect(follower.notDone.isEmpty)
      append.term = term.next
      append.commit = first.machine.status.lastIndex + 1
      try follower.machine.receive(append)
      cluster.settle()
    }
    #expect(follower.answers.map(\.call) == [1])
  }

  enum Addressee: CaseIterable { case thisProcess, earlierProcess, earlierTerm }

  /// A refusal promises that a write is not done. Calls of another process have the same handles, and in a later term
  /// the write is proposed again.
  @Test(arguments: Addressee.allCases)
  func aRefusalCountsOnlyWhereItWasAskedFor(addressee: Addressee) throws {
    let cluster = try DirectCluster {
      $0.raft.uncommittedBytesMax = 2000
      $0.urgentBytesReserved = 1000
    }
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    var last: RaftMessage?
    cluster.isLost = { message in
      guard message.isRefusal else { return message.kind == .app }
      last = message
      return true
    }
    for call in 1...40 { cluster.put("key\(call)", call: UInt64(call), at: follower) }
    cluster.settle()
    var refusal = try #require(last)
    switch addressee {
    case .thisProcess:
      break
    case .earlierProcess:
      refusal.proposal?.epoch = 7
    case .earlierTerm:
      let term = Term(leader.machine.status.term.rawValue + 1)
      try follower.machine.receive(
        RaftMessage(.heartbeat, from: refusal.from, to: refusal.to, term: term)
      )
    }
    try follower.machine.receive(refusal)
    cluster.turn(follower)
    #expect(follower.answers.map(\.call) == (addressee == .thisProcess ? [40] : []))
  }

  /// When the refusal of a leader without room is lost, the follower learns that the proposals are not in the
  /// log, and sends them again.
  @Test func aRefusalThatIsLostMeansNotDone() throws {
    let cluster = try DirectCluster {
      $0.raft.uncommittedBytesMax = 2000
      $0.urgentBytesReserved = 1000
    }
    cluster.repeatsLost = true
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    var refusals = 0
    cluster.isLost = { message in
      guard message.isRefusal else { return message.kind == .app }
      refusals += 1
      return true
    }
    for call in 1...40 { cluster.put("key\(call)", call: UInt64(call), at: follower) }
    cluster.settle()
    #expect(follower.answers.isEmpty && refusals > 0)
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 30)
    #expect(Set(follower.answers.map(\.call)).count == 40 && follower.answers.count == 40)
    #expect(follower.answers.allSatisfy { $0.error == nil })
    #expect(leader.store.currentRevision.rawValue == 41)
  }

  /// A leader without room refuses proposals as soon as they arrive.
  @Test func aLeaderThatHasNoRoomSaysSo() throws {
    let cluster = try DirectCluster {
      $0.raft.uncommittedBytesMax = 2000
      $0.urgentBytesReserved = 1000
    }
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    // No entry is committed, so they pile up at the leader.
    cluster.isLost = { $0.kind == .app }
    for call in 1...40 { cluster.put("key\(call)", call: UInt64(call), at: follower) }
    cluster.settle()
    let refused = follower.answers.filter { $0.error == .tooManyRequests }.map(\.call)
    #expect(!refused.isEmpty && refused.count < 40 && refused.count == follower.answers.count)
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 5)
    #expect(cluster.leader === leader)
    #expect(follower.answers.count == 40)
    #expect(Set(follower.answers.map(\.call)).count == 40)
    // Exactly the proposals that were not refused are made.
    #expect(leader.store.currentRevision.rawValue == Int64(1 + 40 - refused.count))
  }

  @Test func whatComesWithoutALeaderWaitsForOne() throws {
    let cluster = try DirectCluster()
    let first = cluster.nodes[0]
    cluster.put("early", call: 1, at: first)
    cluster.settle()
    #expect(first.answers.isEmpty)
    _ = try cluster.elect()
    cluster.pass(ticks: 2)
    #expect(first.answers.map(\.call) == [1] && first.answers.first?.error == nil)
  }

  @Test func whatNobodyWaitsForAnyMoreIsDropped() throws {
    let cluster = try DirectCluster { $0.patienceTicks = 5 }
    cluster.isLost = { _ in true }
    cluster.put("early", call: 1, at: cluster.nodes[0])
    cluster.pass(ticks: 7)
    cluster.isLost = { _ in false }
    _ = try cluster.elect()
    cluster.pass(ticks: 2)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision.rawValue == 1 })
  }

  /// The leader fails with a write that only it has, and another one that a quorum has. After the
  /// next leader's first entry, the members that forwarded them know that the one was not made, and
  /// answer the other.
  @Test func aNewTermTellsWhatIsNotDone() throws {
    let cluster = try DirectCluster()
    let old = try cluster.elect()
    let origin = try #require(cluster.followers.first)
    let done = cluster.put("done", call: 1, at: origin)
    // The leader appends the entry and the others store it, but none of them learns of the commit.
    for _ in 0..<3 {
      for node in cluster.nodes {
        cluster.turn(node)
        cluster.sync(node)
      }
      cluster.isLost = {
        $0.from == cluster.id(of: old) && $0.commit > old.machine.status.committed
      }
      cluster.deliver()
    }
    cluster.isLost = { _ in false }
    cluster.cutOff(old)
    let lost = cluster.put("lost", call: 2, at: origin)
    let own = cluster.put("own", call: 3, at: old)
    cluster.settle()
    let new = try cluster.elect(after: old)
    cluster.pass(ticks: 2)
    #expect(origin.answers.map(\.call) == [1])
    #expect(origin.notDone.map(\.sequence) == [lost.sequence])
    #expect(done.sequence < lost.sequence)
    #expect(new.store.currentRevision.rawValue == 2)
    // When the old leader comes back, its own proposals from the old term are reported as not made,
    // too.
    cluster.cutOff(nil)
    cluster.pass(ticks: 5)
    #expect(old.notDone.map(\.sequence) == [own.sequence])
    #expect(old.answers.isEmpty)
    #expect(Set(cluster.nodes.map(\.store.stateHash)).count == 1)
  }

  /// Writes wait while leadership is transferred. Then the new leader proposes them, or the old one
  /// if the transfer fails.
  @Test(arguments: [true, false]) func writesWaitForATransfer(succeeds: Bool) throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let target = try #require(cluster.followers.first)
    let other = try #require(cluster.followers.last)
    let id = try #require(cluster.id(of: target))
    #expect(leader.machine.transferLeadership(to: id) == id)
    if !succeeds { cluster.isLost = { $0.kind == .timeoutNow } }
    cluster.put("here", call: 1, at: leader)
    cluster.put("there", call: 2, at: other)
    cluster.settle()
    cluster.pass(ticks: 15)
    #expect((cluster.leader === target) == succeeds)
    #expect(leader.answers.map(\.call) == [1])
    // The other follower's message was meant for the old leader's term, so it may be reported as
    // not made.
    if succeeds {
      #expect(other.answers.map(\.call) == [2] || other.notDone.count == 1)
    } else {
      #expect(other.answers.map(\.call) == [2])
    }
    #expect(leader.answers.allSatisfy { $0.error == nil })
  }

  @Test func whatFollowersAcknowledgeIsDurable() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    for follower in cluster.followers { follower.hasHungDisk = true }
    cluster.put("a", call: 1, at: leader)
    cluster.pass(ticks: 3)
    // The followers have the entry in memory, but only the leader's disk has it.
    #expect(leader.answers.isEmpty && leader.store.currentRevision.rawValue == 1)
    cluster.followers[0].hasHungDisk = false
    cluster.pass(ticks: 3)
    #expect(leader.answers.map(\.call) == [1])
  }
}
