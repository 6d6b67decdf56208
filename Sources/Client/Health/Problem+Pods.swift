// The remedies for members that run as `martlet pod`. Their StatefulSet starts them, and determines their flags and the
// membership, so no command applies that changes one of these or needs a stopped member.
extension Problem {
  var forPods: Problem {
    var problem: Problem = self
    problem.steps = steps.compactMap(\.forPods)
    if problem.steps.contains(where: { $0.text.lowercased().contains("restart") }) {
      problem.steps.append(
        Step(
          "To restart a member, delete its pod. Its flags come from the chart's values, such as extraArgs."
        )
      )
    }
    return problem
  }
}

extension Problem.Step {
  private static let condition = "the condition MartletMember of the pod"

  /// Nil if a pod has no such step.
  fileprivate var forPods: Self? {
    let words: [Substring] = (command ?? "").split(separator: " ")
    func runs(_ start: String) -> Bool { words.starts(with: start.split(separator: " ")) }
    if runs("martletctl member replace") {
      return Self("\(text) delete the volume claim and the pod of \(words.last ?? "").")
    }
    if runs("martletctl member remove") {
      return Self("Check \(Self.condition). To remove the last pods, lower replicaCount.")
    }
    if runs("martletctl member invite") || runs("martletctl member add") {
      return Self("Raise the chart's value replicaCount.")
    }
    if runs("martletutl recover") {
      return Self(
        "As a last resort, once the quorum is lost for good, set the chart's value recover as \(Self.condition) describes. Writes that only other members have are then lost."
      )
    }
    if runs("martletutl resync") {
      return Self(
        "To keep the leader's history, save a copy of this member's volume, then delete its claim and its pod. The writes that only it has are then lost."
      )
    }
    if runs("printf") {
      let flags: String = words.dropFirst(2).prefix { $0 != ">>" }.joined(separator: " ")
      return Self("Add \(flags) to the chart's value extraArgs.")
    }
    if runs("sed") || text.contains("tls/authorities") { return nil }
    guard text.hasPrefix("Start "), command == nil else { return self }
    return Self("\(text) If Kubernetes does not start a member, check \(Self.condition).")
  }
}
