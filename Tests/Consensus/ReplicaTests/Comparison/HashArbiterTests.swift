import MartletBase
import MartletProto
import MartletReplica
import Testing

/// An arbiter of three voters whose proposals take effect at once. Its methods return them as text.
private final class Court {
  var arbiter = HashArbiter()
  var cluster = HashArbiter.Cluster(voters: memberIDs(1...3))
  var now: UInt64 = 1
  var losesProposals = false

  var report: Martletpb.MismatchReport? { arbiter.report(voters: cluster.voters) }

  func judge(_ poll: HashPoll) -> [String] { carryOut(arbiter.judge(poll, in: cluster, now: now)) }

  func keep(_ number: UInt64, _ poll: HashPoll) throws(HashArbiter.Objection) -> [String] {
    carryOut(try arbiter.keep(MemberID(number), [poll], in: cluster, now: now))
  }

  func wait(seconds: UInt64) -> [String] {
    now += seconds * 1_000_000_000
    return carryOut(arbiter.review(cluster, now: now))
  }

  /// Lets the patience run out after a poll without a majority.
  func raiseAlarm(_ poll: HashPoll) -> Bool {
    judge(poll) + wait(seconds: 5) + wait(seconds: 1) == ["raise 0"]
  }

  private func carryOut(_ actions: [HashArbiter.Action]) -> [String] {
    if !losesProposals { cluster.apply(actions) }
    return actions.compactMap { action in
      switch action {
      case .raise(let member, _): "raise \(member.rawValue)"
      case .disarm(let member): "disarm \(member.rawValue)"
      case .logMismatch, .logAgreement: nil
      }
    }
  }
}

extension HashArbiter.Cluster {
  /// Changes the alarms as the log would.
  mutating func apply(_ actions: [HashArbiter.Action]) {
    for action in actions {
      if case .raise(let member, let report) = action, !alarms.contains(member) {
        alarms.append(member)
        if member == .none { recorded = report }
      } else if case .disarm(let member) = action {
        alarms.removeAll { $0 == member }
        if member == .none { recorded = nil }
      }
    }
  }
}

@Suite struct HashArbiterTests {
  private let court = Court()
  private let stores = HashPoll.Point.revision(Revision(9), compacted: Revision(5))

  @Test func aMajorityOutvotesTheLeaderWithoutBlockingWrites() {
    #expect(court.judge(hashPoll([7, 7, 7])).isEmpty && court.report == nil)
    #expect(court.judge(hashPoll([8, 7, 7])) == ["raise 1", "disarm 1"])
    #expect(court.judge(hashPoll([8, 7, 7])).isEmpty && court.report?.outvotedIDs == [1])
    #expect(court.wait(seconds: 2).isEmpty)
    #expect(court.judge(hashPoll([8, 7, 7])) == ["raise 1", "disarm 1"])
    #expect(court.judge(hashPoll([7, 7, 7], copies: [1])).isEmpty && court.report == nil)
  }

  @Test func aMissingVoterIsAskedAgainBeforeWritesAreRejected() {
    #expect(court.judge(hashPoll([7, nil, 8])).isEmpty && court.wait(seconds: 4).isEmpty)
    #expect(court.report?.groups.map(\.memberIDs) == [[1], [3]] && court.report?.awaitedIDs == [2])
    #expect(court.judge(hashPoll([7, 7, 8])) == ["raise 3", "disarm 3"])
    #expect(court.wait(seconds: 60).isEmpty)
  }

  @Test(arguments: [false, true]) func aLaterMajorityReplacesTheAlarm(hasNewLeader: Bool) {
    #expect(court.raiseAlarm(hashPoll([7, nil, 8])))
    if hasNewLeader { court.arbiter = HashArbiter() }
    #expect(court.judge(hashPoll([7, 8, 8])) == ["disarm 0", "raise 1", "disarm 1"])
  }

  @Test func aMismatchSurvivesSilenceEarlierAgreementAndTheLossOfLeadership() {
    _ = court.arbiter.suspect(hashPoll([7, 8]), now: court.now)
    court.cluster.isLeader = false
    #expect(court.judge(hashPoll([7, nil, nil])).isEmpty)
    #expect(court.judge(hashPoll([6, 6, 6], at: .index(LogIndex(9)))).isEmpty)
    #expect(court.arbiter.hasWork && court.wait(seconds: 5) == ["raise 0"])
  }

  @Test func lostProposalsAreRepeated() {
    court.losesProposals = true
    #expect(court.judge(hashPoll([7, 8, 9])) == ["raise 0"] && court.wait(seconds: 1).isEmpty)
    court.losesProposals = false
    #expect(court.wait(seconds: 1) == ["raise 0"])
    court.losesProposals = true
    #expect(court.judge(hashPoll([7, 7, 7])) == ["disarm 0"])
    court.losesProposals = false
    #expect(court.wait(seconds: 2) == ["disarm 0"] && court.wait(seconds: 2).isEmpty)
    #expect(!court.arbiter.hasWork)
  }

  @Test func aCopyOfTheLeaderDoesNotOutvoteTheCorrectMember() {
    #expect(court.judge(hashPoll([8, 8, nil], copies: [2])).isEmpty)
    #expect(court.judge(hashPoll([8, 8, 7], copies: [2])) == ["raise 0"])
    #expect(court.arbiter.confirmedSource(of: MemberID(2)) == nil && court.report?.copyIDs == [2])
  }

  @Test func aConfirmedCopyVotes() {
    #expect(court.judge(hashPoll([7, 7, 7], copies: [2, 3])).isEmpty)
    #expect(court.arbiter.isStorePollDue(now: court.now))
    #expect(court.judge(hashPoll([4, 4, 4], copies: [2, 3], at: stores)).isEmpty)
    #expect(court.judge(hashPoll([7, 7, 8], copies: [2, 3])) == ["raise 3", "disarm 3"])
  }

  @Test(arguments: [false, true]) func equalEntriesGiveACopyNoVote(isOnStores: Bool) {
    #expect(court.judge(hashPoll([1, 1, 1], copies: [2])).isEmpty)
    let point: HashPoll.Point = isOnStores ? stores : .index(LogIndex(11))
    #expect(court.judge(hashPoll([8, 8, 7], copies: [2], at: point)) == ["raise 0"])
  }

  @Test func aCopyThatCannotBeConfirmedIsPolledEverLessOften() {
    var seconds: [Int] = []
    for second in 0..<20 {
      _ = court.wait(seconds: 1) + court.judge(hashPoll([1, 1, 1], copies: [2]))
      guard court.arbiter.isStorePollDue(now: court.now) else { continue }
      seconds.append(second)
      _ = court.judge(hashPoll([8, nil, 8], at: stores))
    }
    #expect(seconds == [0, 1, 2, 4, 8, 16])
  }

  @Test func equalEntriesDecideNothingAboutStores() {
    #expect(court.raiseAlarm(hashPoll([8, nil, 7], at: stores)))
    court.arbiter = HashArbiter()
    #expect(court.judge(hashPoll([1, 1, 1], copies: [2])).isEmpty)
    #expect(court.wait(seconds: 1).isEmpty && court.arbiter.isStorePollDue(now: court.now))
    #expect(court.judge(hashPoll([8, 8, 7], copies: [2], at: stores)).isEmpty)
    #expect(court.cluster.alarms == [.none] && !court.arbiter.isStorePollDue(now: court.now))
  }

  @Test func anOperatorsAlarmIsNotDisarmedByAgreement() {
    court.cluster.alarms = [.none, MemberID(2)]
    #expect(court.judge(hashPoll([7, 7, 7])).isEmpty && court.wait(seconds: 9).isEmpty)
  }

  @Test func disarmingDoesNotEndAMismatch() {
    #expect(court.raiseAlarm(hashPoll([7, 8, 9])))
    court.cluster.apply([.disarm(.none)])
    #expect(court.wait(seconds: 1).isEmpty && court.report != nil && court.wait(seconds: 5).isEmpty)
    #expect(court.judge(hashPoll([7, 8, 9])) == ["raise 0"])
  }

  @Test func removingTheOtherPartyEndsAMismatch() {
    #expect(court.raiseAlarm(hashPoll([8, 8, 7], copies: [2])))
    court.cluster.voters = memberIDs([1, 2, 4])
    #expect(court.judge(hashPoll([8, 8, nil, nil], copies: [2])) == ["disarm 0"])
    #expect(court.report == nil)
  }

  @Test func aLearnerNeverBlocksWrites() {
    court.cluster.learners = [MemberID(4)]
    #expect(court.judge(hashPoll([7, nil, nil, 8])).isEmpty && court.wait(seconds: 60).isEmpty)
    #expect(court.report != nil)
    #expect(court.judge(hashPoll([7, 7, nil, 8])) == ["raise 4", "disarm 4"])
  }

  @Test func anOperatorDecidesOnlyWhatNoMajorityCan() throws {
    let poll = hashPoll([8, 8, 7], copies: [2])
    #expect(throws: HashArbiter.Objection.noMismatch) { try court.keep(3, poll) }
    #expect(court.raiseAlarm(poll))
    #expect(throws: HashArbiter.Objection.uncompared) { try court.keep(3, hashPoll([8, 8, nil])) }
    #expect(throws: HashArbiter.Objection.outvoted) { try court.keep(3, hashPoll([8, 8, 7])) }
    #expect(try court.keep(3, poll).filter { $0.hasPrefix("raise") } == ["raise 1", "raise 2"])
    // A poll that began before the decision.
    #expect(court.judge(poll).isEmpty && court.cluster.alarms.isEmpty)
  }

  @Test func aMemberThatCannotBeComparedIsReported() {
    #expect(court.wait(seconds: 0).isEmpty && court.wait(seconds: 60).isEmpty)
    for member in memberIDs([1, 2]) { court.arbiter.noteCompared(member, now: court.now) }
    #expect(court.arbiter.uncompared(now: court.now) == [MemberID(3)])
    court.cluster.isLeader = false
    #expect(court.wait(seconds: 0).isEmpty && court.arbiter.uncompared(now: court.now).isEmpty)
  }
}
