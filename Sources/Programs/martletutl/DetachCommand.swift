import ArgumentParser
import MartletOfflineTools

struct DetachCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "detach",
    abstract: "Create a new cluster from a copy of a member's data directory.",
    discussion: """
      Like `snapshot restore`, but reads the store and the log of a data directory, which stays \
      unchanged. The new cluster has its own ID, and never contacts the original.
      """
  )

  @Option(help: "The copied data directory.")
  var from: String

  @Option(help: "Its log directory, if that is outside the data directory.")
  var fromWalDir: String?

  @OptionGroup var member: MemberOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    try member.checkBump()
    guard !member.keepMembers, !member.skipHashCheck else {
      throw BadArguments(description: "detach takes neither --keep-members nor --skip-hash-check")
    }
  }

  func run() throws {
    let format = try output.format()
    var plan = member.plan
    plan.keyring = try member.key.keyring()
    let copy = try QuorumRecovery(
      dataDirectory: from,
      logDirectory: fromWalDir,
      keyring: plan.keyring,
      ProgressDisplay.report(beside: format)
    )
    // Installs the handlers, because files are created before the first progress report.
    try SignalHandler.check()
    let summary = try copy.detach(to: plan, ProgressDisplay.report(beside: format))
    let figures = [
      Figure("last term", "Last term", "lastTerm", copy.plan.lastTerm),
      Figure("last index", "Last index", "lastIndex", copy.plan.lastIndex),
      Figure("suspect", "Suspect", "suspect", .flag(copy.plan.isSuspect)),
    ]
    member.print(summary, "detached \(from)", figures, as: format)
    if copy.plan.isSuspect {
      Output.note("warning: the member had a CORRUPT alarm; its data may differ from the others'")
    }
  }
}
