import MartletBase
import MartletProto

/// How a cluster's members are run, which determines the commands that apply to them.
enum Deployment: Sendable {
  case flags
  /// Created by `martlet init`, or adopted.
  case managed
  /// Their StatefulSet starts the members, and determines their flags and the membership.
  case pods
}

/// Something that an operator can do about a problem.
enum Remedy: Sendable, Equatable {
  /// The same in every deployment.
  case advice(String, command: String?)
  /// Advice that involves starting a member.
  case start(String)
  /// Advice that involves restarting a member, or changing its flags.
  case restart(String)
  /// Advice that needs the files of a stopped member, which a pod does not offer.
  case editFiles(String)
  /// `condition` begins the sentence, and `member` is an argument for martletctl.
  case replace(member: String, condition: String)
  case remove(member: String, condition: String)
  case addThirdMember
  /// Makes one member a cluster of its own.
  case recover(String, command: String)
  /// Discards a member's history for the leader's.
  case resync(String, command: String)
  /// `arguments` are quoted for a shell.
  case addFlags(arguments: String, member: String, dataDirectory: String)
  case removeFlag(String, member: String, dataDirectory: String)

  static let adminConfigCommand: String = "martlet admin-config --data-dir DIRECTORY"
  private static let podCondition: String = "the condition MartletMember of the pod"

  init(_ text: String, _ command: String? = nil) { self = .advice(text, command: command) }

  static func steps(_ remedies: [Remedy], for deployment: Deployment) -> [Problem.Step] {
    guard deployment == .pods else {
      return remedies.flatMap { $0.steps(isManaged: deployment == .managed) }
    }
    let restart = Problem.Step(
      "To restart a member, delete its pod. Its flags come from the chart's values, such as extraArgs."
    )
    return remedies.flatMap(\.stepsForPods)
      + (remedies.contains(where: \.needsRestart) ? [restart] : [])
  }

  private var needsRestart: Bool {
    switch self {
    case .restart, .addFlags, .removeFlag: true
    default: false
    }
  }

  private func steps(isManaged: Bool) -> [Problem.Step] {
    func savedFlags(_ directory: String) -> String {
      ShellText.argument("\(directory)/settings", or: "SETTINGS")
    }
    switch self {
    case .advice(let text, let command): return [.init(text, command)]
    case .start(let text), .restart(let text), .editFiles(let text): return [.init(text)]
    case .recover(let text, let command), .resync(let text, let command):
      return [.init(text, command)]
    case .replace(let member, let condition):
      return [.init("\(condition) replace it:", "martletctl member replace \(member)")]
    case .remove(let member, let condition):
      return [.init("\(condition) remove it:", "martletctl member remove \(member)")]
    case .addThirdMember:
      let command: String = isManaged ? "invite" : "add NAME --learner --peer-urls URL"
      return [.init("Add a third:", "martletctl member \(command)")]
    case .addFlags(let arguments, let member, let directory):
      guard isManaged else { return [.init("Restart \(member) with \(arguments).")] }
      let text: String = "On the machine of \(member), add this to its saved flags:"
      return [
        .init(text, "printf '%s\\n' \(arguments) >> \(savedFlags(directory))"),
        .init("Restart \(member)."),
      ]
    case .removeFlag(let flag, let member, let directory):
      let restart = Problem.Step("Restart \(member) without --\(flag) and its variable.")
      // The name comes from a server, and only a known one is safe in a command.
      guard isManaged, SettingNames.all.contains(flag) else { return [restart] }
      let text: String = "On the machine of \(member), remove it from the saved flags:"
      return [.init(text, "sed -i '/^--\(flag)=/d' \(savedFlags(directory))"), restart]
    }
  }

  private var stepsForPods: [Problem.Step] {
    let text: String
    switch self {
    case .advice, .restart, .removeFlag: return steps(isManaged: false)
    case .editFiles: return []
    case .start(let advice):
      text = "\(advice) If Kubernetes does not start a member, check \(Self.podCondition)."
    case .replace(let member, let condition):
      text = "\(condition) replace it: delete the volume claim and the pod of \(member)."
    case .remove: text = "Check \(Self.podCondition). To remove the last pods, lower replicaCount."
    case .addThirdMember: text = "Raise the chart's value replicaCount."
    case .recover:
      text =
        "As a last resort, once the quorum is lost for good, set the chart's value recover as \(Self.podCondition) describes. Writes that only other members have are then lost."
    case .resync:
      text =
        "To keep the leader's history, save a copy of this member's volume, then delete its claim and its pod. The writes that only it has are then lost."
    case .addFlags(let arguments, let member, _):
      return [
        .init("Add \(arguments) to the chart's value extraArgs."), .init("Restart \(member)."),
      ]
    }
    return [.init(text)]
  }
}

extension ClusterView {
  var deployment: Deployment {
    members.contains { $0.report?.runsInPod == true } ? .pods : isManaged ? .managed : .flags
  }

  /// The problems with the steps for this cluster's deployment.
  func deployed(_ problems: [Problem]) -> [Problem] {
    problems.map { problem in
      var problem: Problem = problem
      problem.deployment = deployment
      return problem
    }
  }
}
