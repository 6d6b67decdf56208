import Glibc
import MartletFlags
import MartletThreads

/// The question before a change that cannot be taken back.
enum Confirmation {
  static let flag = Flag("yes", short: "y", .bool, "", "Do not ask for confirmation")

  /// Returns why the change must not be made, or nil if the user agrees. `subject` is a noun, such as "the undo".
  static func objection(_ question: String, to subject: String) async -> String? {
    guard Streams.isTerminal(STDIN_FILENO) else {
      return "standard input is not a terminal; use --yes to confirm"
    }
    Streams.write(Array("\(question) [y/N] ".utf8), to: STDERR_FILENO)
    let answer = await BlockingWork.runToEnd(name: "martlet-input") { readLine() }
    if answer == nil { Streams.warn("") }
    let word = answer?.lowercased().filter { !$0.isWhitespace }
    return word == "y" || word == "yes" ? nil : "\(subject) was not confirmed"
  }

  /// Throws unless the user agrees.
  static func require(_ question: String, for subject: String) async throws(Failure) {
    guard let objection = await objection(question, to: subject) else { return }
    throw Failure(.error, "nothing was changed: \(objection)")
  }
}
