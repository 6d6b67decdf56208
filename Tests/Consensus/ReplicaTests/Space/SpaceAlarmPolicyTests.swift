import MartletBase
import MartletReplica
import Testing

struct SpaceAlarmPolicyTests {
  private static let own = MemberID(1)

  private func review(
    _ policy: inout SpaceAlarmPolicy,
    alarms: Set<MemberID> = [],
    removed: Set<MemberID> = [],
    isFull: Bool = false,
    hasLeader: Bool = true,
    compacted: Int64 = 0
  ) -> Set<MemberID> {
    var seen = SpaceAlarmPolicy.Observation(
      alarms: alarms,
      isFull: isFull,
      hasLeader: hasLeader,
      compactedRevision: Revision(compacted)
    )
    seen.removed = removed
    return policy.review(seen, of: Self.own)
  }

  @Test func aLostProposalIsForgotten() {
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    _ = policy.shouldPropose(now: 0)
    for _ in 0..<SpaceAlarmPolicy.proposalReviewsMax { _ = review(&policy) }
    #expect(!policy.hasOwnAlarm)
    #expect(review(&policy, alarms: [Self.own]).isEmpty, "an operator has raised this one")
  }

  @Test func theAlarmOfARemovedMemberIsDisarmedWhenThereIsSpace() {
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    let other: Set<MemberID> = [MemberID(2)]
    #expect(review(&policy, alarms: other).isEmpty)
    #expect(review(&policy, alarms: other, removed: other, isFull: true).isEmpty)
    #expect(review(&policy, alarms: other, removed: other) == other)
  }

  @Test func proposalsAreHalfASecondApart() {
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    let proposed = [0, 499, 500, 501].map { policy.shouldPropose(now: $0 * 1_000_000) }
    #expect(proposed == [true, false, true, false])
  }

  @Test func onlyTheAlarmsAtTheStartAreInherited() {
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    policy.inherit([], compactedRevision: Revision(0))
    policy.inherit([Self.own], compactedRevision: Revision(0))
    #expect(review(&policy, alarms: [Self.own], compacted: 9).isEmpty)
  }

  @Test func aProposalMayWaitForALeader() {
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    _ = policy.shouldPropose(now: 0)
    for _ in 0..<1000 { _ = review(&policy, hasLeader: false) }
    #expect(review(&policy, alarms: [Self.own], isFull: true).isEmpty)
    #expect(review(&policy, alarms: [Self.own]) == [Self.own])
    #expect(review(&policy).isEmpty)
    #expect(!policy.hasOwnAlarm)
  }

  @Test(arguments: ["compaction", "defragmentation", "full"])
  func inheritedAlarmsWaitForARemedy(_ remedy: String) {
    let inherited: Set = [Self.own, MemberID(7)]
    let all = inherited.union([MemberID(2)])
    var policy = SpaceAlarmPolicy(hasRaisedAlarm: false)
    policy.inherit(inherited, compactedRevision: Revision(5))
    #expect(review(&policy, alarms: all, compacted: 5).isEmpty)
    if remedy == "defragmentation" { policy.noteDefragmentation() }
    if remedy == "full" { #expect(review(&policy, alarms: all, isFull: true).isEmpty) }
    #expect(review(&policy, alarms: all, compacted: remedy == "compaction" ? 6 : 5) == inherited)
    #expect(review(&policy).isEmpty)
    #expect(review(&policy, alarms: all, compacted: 9).isEmpty, "they were raised again by hand")
  }
}
