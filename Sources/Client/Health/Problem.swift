/// Something that an operator should know about a cluster, and what to do about it.
package struct Problem: Sendable, Equatable {
  package enum Severity: String, Sendable {
    /// Writes fail.
    case critical
    /// The cluster works, but an operator must act.
    case warning
    /// It does not affect the verdict.
    case note
  }

  /// An instruction, with the command that carries it out if there is one.
  package struct Step: Sendable, Equatable {
    package var text: String
    package var command: String?

    init(_ text: String, _ command: String? = nil) {
      self.text = text
      self.command = command
    }
  }

  package var code: ProblemCode
  package var severity: Severity
  /// A clause that can follow `Degraded: `.
  package var summary: String
  /// The cause that a server or the system has given; empty when there is none.
  package var cause = ""
  var remedies: [Remedy]
  var deployment: Deployment = .flags

  init(
    _ code: ProblemCode,
    _ severity: Severity,
    _ summary: String,
    cause: String = "",
    _ remedies: [Remedy] = []
  ) {
    self.code = code
    self.severity = severity
    self.summary = summary
    self.cause = Wording.printable(cause)
    self.remedies = remedies
  }

  package var steps: [Step] { Remedy.steps(remedies, for: deployment) }
}
