import Logging
import MartletMember
import Testing

struct FailingTasksTests {
  private let tasks = FailingTasks(Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
  private let start = ContinuousClock.now

  private func lasting(after cause: String?, at seconds: Int...) -> [[String]] {
    seconds.map {
      tasks.note("task", cause, now: start + .seconds($0))
      return tasks.lasting(now: start + .seconds($0))
    }
  }

  @Test func aFailureIsReportedFromHalfAMinuteUntilASuccess() {
    #expect(lasting(after: "first", at: 0, 29) == [[], []])
    #expect(lasting(after: "second", at: 30) == [["task: second"]])
    #expect(lasting(after: nil, at: 31) == [[]])
    #expect(lasting(after: "second", at: 32) == [[]])
  }

  @Test func aTaskThatIsNoLongerTriedIsForgotten() {
    #expect(lasting(after: "cause", at: 0, 20, 40).last == ["task: cause"])
    #expect(tasks.lasting(now: start + .seconds(70)) == [])
    #expect(lasting(after: "cause", at: 71) == [[]])
  }
}
