import MartletApply
import MartletJSON

/// The output of `apply`.
struct ApplyPrinter {
  private static let problemsMax: Int = 50

  private let review: Review
  private let steps: [Step]
  private let format: OutputFormat

  init(_ review: Review, format: OutputFormat) {
    self.review = review
    steps = review.plan.steps
    self.format = format
  }

  /// Lists the problems as compilers do, so that editors and CI systems find their lines.
  static func failure(_ problems: FileProblems, in file: String) -> Failure {
    let all: [FileProblems.Problem] = problems.all
    var lines: [String] = all.prefix(problemsMax).map { "\(file):\($0.line): \($0.message)" }
    if all.count > problemsMax { lines.append("and \(all.count - problemsMax) more") }
    var failure = Failure(.invalidInput, "\(file) cannot be applied")
    failure.explanation = lines.joined(separator: "\n")
    return failure
  }

  func printPlan() {
    for user in review.spared {
      Streams.warn("Warning: user \(user) is kept with the root role, to prevent a lockout")
    }
    if review.hasUncomparedPasswords {
      Streams.warn(
        "Warning: this server cannot compare passwords while authentication is disabled, so they count as changed"
      )
    }
    guard format != .json, !steps.isEmpty else { return }
    Streams.print(steps.map(\.description).joined(separator: "\n"))
  }

  func printResult(isApplied: Bool) {
    guard format != .json else {
      return Printer(format: .json, isText: true).json([
        "applied": .bool(isApplied), "changes": .array(steps.map(\.json)),
        "surplus": .array(review.surplus.map(\.json)),
      ])
    }
    let counts: [Int] = Step.Action.allCases.map { action in steps.count { $0.action == action } }
    if steps.isEmpty {
      Streams.print("No changes.")
    } else if isApplied {
      Streams.print("Applied: \(counts[0]) added, \(counts[1]) changed, \(counts[2]) removed.")
    } else {
      Streams.print("Plan: \(counts[0]) to add, \(counts[1]) to change, \(counts[2]) to remove.")
    }
    guard !review.surplus.isEmpty else { return }
    Streams.print("The cluster has more than the file; --prune --dry-run shows it.")
  }
}
