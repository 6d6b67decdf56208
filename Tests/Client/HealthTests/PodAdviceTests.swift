import MartletProto
import Testing

@testable import MartletHealth

struct PodAdviceTests {
  @Test(arguments: ["volume claim", "value recover", "replicaCount"])
  func podsGetNoCommandsForMachines(advice: String) {
    var view = ClusterView("a", "b", "c")
    view.stop(2, as: advice == "replicaCount" ? .notStarted : .down)
    if advice == "value recover" {
      view.stop(1)
      view.loseQuorum()
    }
    func hasMachineCommand() -> Bool {
      Assessment(view).commands.contains { !$0.hasPrefix("martletctl status") }
    }
    #expect(hasMachineCommand())
    view.members[0].report?.runsInPod = true
    #expect(!hasMachineCommand())
    #expect(Assessment(view).problems.flatMap(\.steps).contains { $0.text.contains(advice) })
  }
}
