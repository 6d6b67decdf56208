import ArgumentParser
import Glibc
import MartletBase
import MartletMembership
import MartletOfflineTools
import MartletPeer
import MartletStartRules
import MartletTerminal

struct RecoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover",
    abstract:
      "Turn a stopped member into a cluster of one, after its cluster has lost quorum for good.",
    discussion: """
      Refuses while the other members have a quorum. Otherwise shows what may be lost and asks for \
      confirmation. Afterwards, start the member with its usual command, and add new members. To \
      compare several survivors, run it on each with --dry-run.
      """
  )

  @Option(help: "The data directory of the stopped survivor.")
  var dataDir: String

  @Option(help: "The member's log directory, if it is outside the data directory.")
  var walDir: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(help: "Verify the data and show the plan, without changing anything.")
  var dryRun = false

  @Flag(
    help: "Keep the revision and the history, although lost writes may have had later revisions."
  )
  var keepRevision: Bool = false

  @Flag(help: "Do not ask the other members whether they still have a quorum.")
  var skipPeerCheck: Bool = false

  @OptionGroup var key: KeyOptions
  @OptionGroup var output: OutputOptions

  private struct Declined: Error, CustomStringConvertible {
    let description: String
  }

  func run() throws {
    let format = try output.format()
    let recovery = try QuorumRecovery(
      dataDirectory: dataDir,
      logDirectory: walDir,
      keyring: key.keyring(),
      ProgressDisplay.report(beside: format)
    )
    SignalHandler.end()
    let plan = recovery.plan
    var text = "\(plan.survivor.title) is the only member of its cluster already; nothing to do."
    if plan.isNeeded {
      if !skipPeerCheck { try Self.checkIsNotRunning(plan) }
      Output.note(Self.summary(plan) + "\n\n" + risks(plan) + "\n")
      text = "\(plan.survivor.title) can be recovered; nothing was changed."
    }
    if plan.isNeeded, !dryRun {
      if !yes { try confirm() }
      try recovery.run(keepsRevision: keepRevision)
      text =
        "\(plan.survivor.title) is now a cluster of one. Start it with its usual command, then add "
        + "members with `martletctl member invite` or `member add`."
    }
    let figures = [
      Figure("member", "Member", "member", .text(plan.survivor.id)),
      Figure("changed", "Changed", "changed", .flag(plan.isNeeded && !dryRun)),
      Figure("removed members", "Removed members", "removedMembers", plan.dropped.count),
      Figure("last term", "Last term", "lastTerm", plan.lastTerm),
      Figure("last index", "Last index", "lastIndex", plan.lastIndex),
    ]
    Output.print(figures, as: format, simple: text)
  }

  private static func checkIsNotRunning(_ plan: QuorumRecovery.Plan) throws {
    guard let replaced = plan.replaced else { return }
    let search: MemberSearch = try waitFor {
      await MemberSearch(for: replaced.voters, except: plan.survivor.peerURLs)
    }
    let succession = Succession(of: plan.survivorID, replacing: replaced, removesOthers: true)
    let reports: [Succession.Report] = search.states.map { Succession.Report($0) }
    if let running = succession.predecessor(reports, locked: search.locked) {
      throw Declined(
        description:
          "nothing was changed: \(running), and may have writes that this member lacks. To return to it, start "
          + "this member as usual. To replace it, stop all of its members first"
      )
    }
    let ahead: [Member] = succession.survivors(
      beyond: LogIndex(plan.lastIndex),
      reports,
      locked: search.locked
    )
    guard !ahead.isEmpty else { return }
    throw Declined(
      description:
        "nothing was changed: this member may be behind \(Succession.names(of: ahead)). Stop all survivors, compare "
        + "them with --dry-run, and recover the one that is furthest ahead"
    )
  }

  private func confirm() throws(Declined) {
    guard isatty(STDIN_FILENO) == 1 else {
      throw Declined(
        description: "nothing was changed: standard input is not a terminal; use --yes to confirm"
      )
    }
    StandardError.write("Recover? Type yes to continue: ")
    guard readLine()?.lowercased().filter({ !$0.isWhitespace }) == "yes" else {
      throw Declined(description: "nothing was changed: the recovery was not confirmed")
    }
  }

  private static func entries(_ count: some BinaryInteger) -> String {
    count == 1 ? "1 entry" : "\(count) entries"
  }

  private static func summary(_ plan: QuorumRecovery.Plan) -> String {
    var lines = [
      "Survivor:    \(plan.survivor.line)",
      "Last entry:  term \(plan.lastTerm), index \(plan.lastIndex)",
      "Revision:    \(plan.storedRevision)"
        + (plan.unappliedCount > 0
          ? " or higher, with \(Self.entries(plan.unappliedCount)) of the log still to apply" : ""),
      "Uncommitted: \(Self.entries(plan.uncommittedCount))",
    ]
    lines += plan.dropped.map { "To remove:   \($0.line)" }
    return lines.joined(separator: "\n")
  }

  private func risks(_ plan: QuorumRecovery.Plan) -> String {
    var risks = [
      "Writes that reached only the other members will be lost, even if they were acknowledged.",
      "Another survivor may be further ahead. Recover only the one with the highest term, and among "
        + "those the highest index.",
    ]
    if plan.mayLoseWrites, !keepRevision {
      risks.append(
        "The next start raises the revision and compacts the history, so that clients read their keys again."
      )
    }
    if plan.uncommittedCount > 0 {
      risks.append(
        "The uncommitted entries will take effect, although their clients may have seen an error."
      )
    }
    if !plan.isVoter {
      risks.append(
        "This \(plan.survivor.role) will become a voter. It may be far behind the voters."
      )
    }
    if plan.droppedHaveQuorum {
      risks.append(
        "The removed members must stay down: together they have a quorum, and would continue as a "
          + "second cluster."
      )
    }
    if plan.isSuspect {
      risks.append("This member has a CORRUPT alarm: its data may differ from that of the others.")
    }
    return risks.map { "- \($0)" }.joined(separator: "\n")
  }
}

extension QuorumRecovery.Listed {
  fileprivate var title: String {
    name.isEmpty ? "Member \(id)" : "Member \(name.debugDescription)"
  }

  fileprivate var line: String {
    let urls = peerURLs.joined(separator: ",").debugDescription
    return "\(name.isEmpty ? "unstarted" : name.debugDescription) (\(id)), \(role) at \(urls)"
  }
}
