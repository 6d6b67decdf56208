import MartletBase
import MartletReplica
import Testing

struct ProgressMonitorTests {
  /// A member with an election timeout of one second, which reviews ten times in 4.3 seconds. Member 9 has no vote.
  struct Scene {
    var monitor = ProgressMonitor(electionTimeoutNanoseconds: 1_000_000_000)
    var seen = ProgressMonitor.Observation(
      applied: LogIndex(100),
      hasLeader: true,
      hasLogFailed: false
    )
    var now: UInt64 = 0

    /// Returns whether the member lags afterwards.
    mutating func review(own: UInt64? = nil, peer: UInt64?, of id: UInt64 = 2) -> Bool {
      if let own { seen.applied = LogIndex(own) }
      if let peer { monitor.note(applied: LogIndex(peer), by: MemberID(id)) }
      now += monitor.interval
      monitor.review(seen, isVoter: { $0 != MemberID(9) }, now: now)
      return monitor.isLagging
    }

    mutating func reviews(_ count: Int, peer: UInt64?, of id: UInt64 = 2) -> [Bool] {
      (0..<count).map { _ in review(peer: peer, of: id) }
    }

    static var lagging: Scene {
      var scene = Scene()
      #expect(scene.reviews(11, peer: 101).last == true)
      return scene
    }
  }

  @Test func aMemberLagsAfterFourSecondsBehindOneEntry() {
    var scene = Scene()
    #expect(scene.reviews(11, peer: 101).firstIndex(of: true) == 10)
  }

  @Test func aFailedLogNeedsNoPatienceButAPeerThatIsAhead() {
    var scene = Scene()
    scene.seen.hasLogFailed = true
    #expect(!scene.reviews(50, peer: 100).contains(true))
    #expect(scene.review(peer: 101) == true)
  }

  @Test(arguments: [(nil, 2), (100, 2), (50, 2), (1000, 9)] as [(UInt64?, UInt64)])
  func nobodyLagsWithoutAVoterThatIsAhead(peer: UInt64?, id: UInt64) {
    var scene = Scene()
    #expect(!scene.reviews(100, peer: peer, of: id).contains(true))
  }

  @Test(arguments: [(8, false), (12, true)] as [(UInt64, Bool)])
  func theDelayCountsAndNotTheDistance(delayInReviews: UInt64, lags: Bool) {
    var scene = Scene()
    let verdicts = (20..<200 as Range<UInt64>).map {
      scene.review(own: ($0 - delayInReviews) * 1_000_000, peer: $0 * 1_000_000)
    }
    #expect(verdicts.contains(true) == lags)
    // It does not alternate.
    #expect(verdicts.drop { !$0 }.allSatisfy { $0 })
  }

  @Test func theTimeOfAPauseDoesNotCount() {
    var scene = Scene()
    #expect(scene.review(peer: 101) == false)
    scene.now += 60_000_000_000
    #expect(!scene.reviews(5, peer: 500).contains(true))
  }

  @Test func aMemberReturnsWhileTheOthersKeepWriting() {
    var scene = Scene.lagging
    let verdicts = (200..<210 as Range<UInt64>).map { scene.review(own: $0 - 1, peer: $0) }
    #expect(verdicts.first == true && verdicts.last == false)
  }

  @Test func aMemberReturnsWhenThereIsNowhereToGo() {
    var scene = Scene.lagging
    let verdicts = scene.reviews(20, peer: nil)
    #expect(verdicts[10] && !verdicts[19])
  }

  @Test func oneFalseReportIsForgotten() {
    var scene = Scene()
    #expect(scene.review(peer: .max) == false)
    let verdicts = (200..<250 as Range<UInt64>).map { scene.review(own: $0 - 1, peer: $0) }
    #expect(!verdicts.contains(true))
  }

  @Test func anElectionDoesNotMakeAMemberLeaderless() {
    var scene = Scene()
    scene.seen.hasLeader = false
    _ = scene.reviews(5, peer: nil)
    #expect(!scene.monitor.isLeaderless)
    _ = scene.review(peer: nil)
    #expect(scene.monitor.isLeaderless)
    scene.seen.hasLeader = true
    _ = scene.review(peer: nil)
    #expect(!scene.monitor.isLeaderless)
  }

  @Test func eachFactOverridesTheMilderOnes() {
    var facts = Readiness.Facts()
    let steps: [(WritableKeyPath<Readiness.Facts, Bool>, Readiness)] = [
      (\.hasLeader, .electing), (\.isLeaderless, .leaderless), (\.isLagging, .lagging),
      (\.hasStarted, .starting), (\.isStopping, .stopping), (\.isDamaged, .damaged),
    ]
    #expect(Readiness(facts) == .ready)
    for (fact, readiness) in steps {
      facts[keyPath: fact].toggle()
      #expect(Readiness(facts) == readiness)
      #expect(readiness.servesClients == (readiness == .electing))
    }
  }
}
