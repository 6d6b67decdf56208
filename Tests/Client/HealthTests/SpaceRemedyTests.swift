import MartletProto
import Testing

@testable import MartletHealth

/// The first step of a remedy is one that helps.
@Suite struct SpaceRemedyTests {
  @Test(
    arguments: [(0, "martletctl usage"), (900_000_000, "martletctl compaction 42")],
    [false, true]
  )
  func aNearlyFullQuota(account: (history: Int64, command: String), hasAlarm: Bool) {
    var view = ClusterView("a")
    view.members[0].report?.dbBytesInUse = 1_800_000_000
    view.members[0].report?.space = .init(
      liveBytes: 1_800_000_000 - account.history,
      historyBytes: account.history
    )
    if hasAlarm { view.alarms = [.init(memberID: 101, alarm: .nospace)] }
    #expect(Assessment(view).commands.first == account.command)
  }

  @Test func historyThatIsCompactedAsNeededIsNoProblem() {
    var view = ClusterView("a")
    view.members[0].report?.memory = .init(limitBytes: 100, keyIndexBytes: 50)
    view.members[0].report?.space = .init(
      liveMemoryBytes: 20,
      historyMemoryBytes: 30,
      memoryBytesUsed: 20,
      memoryBytesMax: 70
    )
    #expect(Assessment(view).health == .healthy)
    view.members[0].report?.space?.memoryBytesUsed = 50
    #expect(Assessment(view).commands.first == "martletctl compaction 42")
  }

  @Test(arguments: [(0, "martletctl usage"), (50, "martletctl compaction 42")])
  func aFullMemberIsCompactedOnlyIfItHasHistory(history: Int64, command: String) {
    var view = ClusterView("a")
    view.alarms = [.init(memberID: 101, alarm: .nospace)]
    view.members[0].report?.space = .init(
      liveMemoryBytes: 22,
      historyMemoryBytes: history,
      memoryBytesUsed: 22,
      memoryBytesMax: 76,
      isMemoryFull: true
    )
    #expect(Assessment(view).commands.first == command)
  }

  @Test func theAlarmOfAMemberThatIsDownCostsNoHistory() throws {
    var view = ClusterView("a", "b", "c")
    view.alarms = [.init(memberID: 102, alarm: .nospace)]
    view.members[0].report?.space = .init(historyMemoryBytes: 70, memoryBytesMax: 70)
    view.members[1].report = nil
    let problem = try #require(Assessment(view).problems.first { $0.code == .alarmNoSpace })
    #expect(problem.steps.map(\.command) == ["martletctl alarm disarm"])
  }

  @Test func leasesThatFillTheMemoryAreNamed() throws {
    var view = ClusterView("a")
    view.members[0].report?.memory = .init(limitBytes: 100, keyIndexBytes: 1)
    view.members[0].report?.space = .init(
      liveMemoryBytes: 60,
      memoryBytesUsed: 60,
      memoryBytesMax: 70
    )
    let problem = try #require(Assessment(view).problems.first { $0.code == .memoryLow })
    #expect(problem.steps.first?.text.hasPrefix("Most of it is leases") == true)
  }

  /// The leader raises the alarm for a follower that is only nearly full.
  @Test(arguments: [true, false])
  func anAlarmForMemoryNamesItsCause(isFull: Bool) throws {
    var view = ClusterView("a", "b")
    view.alarms = [.init(memberID: isFull ? 102 : 101, alarm: .nospace)]
    view.members[1].report?.space = .init(
      liveMemoryBytes: 71,
      memoryBytesUsed: 71,
      memoryBytesMax: 70,
      isMemoryFull: isFull
    )
    let problem = try #require(Assessment(view).problems.first { $0.code == .alarmNoSpace })
    #expect(problem.cause == "keys and leases fill the memory of b")
    #expect(problem.steps.first?.command == "martletctl usage")
    #expect(!problem.steps.contains { $0.text.contains("quota") })
  }
}
