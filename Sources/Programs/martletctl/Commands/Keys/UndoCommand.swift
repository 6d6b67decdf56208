import Glibc
import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletTerminal

/// `undo`.
enum UndoCommand {
  private static let pointFlags = HistoryPointFlags(
    revision: "Revision to return to",
    time: "Time to return to"
  )

  static let all = [
    Command(
      path: ["undo"],
      usage: "[options] <prefix>",
      summary: "Return the keys of a prefix to an earlier state",
      flags: pointFlags.all + [
        Flag("allow-empty", .bool, "", "Treat an empty prefix as all keys"),
        Flag("backup-instance-role", .bool, "", "Read the backup with the EC2 instance's role"),
        Flag(
          "backup-key-file",
          "Comma-separated key files that decrypt the backup",
          values: .files
        ),
        Flag("deleted-only", .bool, "", "Restore deleted keys, and leave existing keys unchanged"),
        Flag("dry-run", .bool, "", "Show all changes without applying them"),
        Flag("from", "URL of a backup to read instead of the cluster's history"),
        Flag("yes", short: "y", .bool, "", "Apply the changes without asking"),
      ],
      formats: .lists,
      keyArguments: 0..<1,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    let prefix = RawText.bytes(try invocation.onlyArgument(or: "undo takes one prefix"))
    let point = try checkedPoint(flags, prefix: prefix)
    let scope: UndoScope
    do throws(UndoScope.PartialDirectory) {
      scope = try UndoScope(prefix: prefix)
    } catch {
      throw Failure.badArguments(error.description)
    }
    try await invocation.withKeys { connection in
      let printer = UndoPrinter(invocation, prefix: prefix, isDryRun: flags.bool("dry-run"))
      let plan: UndoPlan
      do {
        let source: KeyUndo.Source =
          flags.isSet("from")
          ? .backup(try await UndoBackup.keys(of: scope, at: point, flags, connection))
          : .history(revision: try await point.revision(connection))
        let undo = KeyUndo(
          connection,
          scope,
          to: source,
          isDeletedOnly: flags.bool("deleted-only")
        )
        plan = try await compare(undo, printer)
      } catch KeyUndo.Failure.compacted(let revision) {
        throw Failure(any: KeyUndo.Failure.compacted(revision))
          .adding("use --from URL to read the earlier state from a backup")
      }
      try printer.finishPreview(plan)
      guard !flags.bool("dry-run"), plan.counts.changed > 0 else {
        return try printer.finish(plan, result: nil)
      }
      if !flags.bool("yes"), let refusal = await confirm(plan) {
        try printer.finish(plan, result: nil)
        throw Failure(.error, "nothing was changed: \(refusal)")
      }
      try await apply(plan, connection, printer, showsProgress: invocation.showsProgress)
    }
  }

  private static func checkedPoint(_ flags: FlagValues, prefix: [UInt8]) throws -> HistoryPoint {
    // An empty argument is usually a shell variable that is not set.
    guard !prefix.isEmpty || flags.bool("allow-empty") else {
      throw Failure.badArguments("the prefix is empty").adding("use --allow-empty for all keys")
    }
    guard pointFlags.isSet(in: flags) else {
      throw Failure.badArguments("undo needs --at or --rev")
    }
    if flags.isSet("from"), flags["from"].isEmpty { throw Failure.badArguments("--from is empty") }
    for name in ["backup-instance-role", "backup-key-file"] where flags.isSet(name) {
      guard flags.isSet("from") else { throw Failure.badArguments("--\(name) requires --from") }
    }
    let point = try pointFlags.point(in: flags)
    if case .revision(let revision) = point, revision < 1 {
      throw Failure.badArguments("--rev must be at least 1")
    }
    return point
  }

  /// Does not use `LongWork`, whose signal handlers would keep an interrupt from ending the prompt.
  private static func compare(_ undo: KeyUndo, _ printer: UndoPrinter) async throws -> UndoPlan {
    let bar = ProgressBar("comparing", in: .items, isWanted: !printer.listsAll)
    let keysPerUpdate = 10_000
    var shown = 0
    do {
      let plan = try await undo.plan { done, total in
        guard done - shown >= keysPerUpdate else { return }
        shown = done
        bar.show(UInt64(done), of: UInt64(max(done, total)))
      } report: {
        try printer.add($0)
      }
      bar.finish()
      return plan
    } catch {
      bar.abandon()
      throw error
    }
  }

  /// Returns why the plan must not be applied, or nil if the user agrees.
  private static func confirm(_ plan: UndoPlan) async -> String? {
    await Confirmation.objection("Change \(UndoPrinter.keys(plan.counts.changed))?", to: "the undo")
  }

  private static func apply(
    _ plan: UndoPlan,
    _ connection: Connection,
    _ printer: UndoPrinter,
    showsProgress: Bool
  ) async throws {
    var writer = UndoWriter(connection, plan)
    let total = plan.counts.changed
    do {
      try await LongWork.run("undoing", isWanted: showsProgress) { work in
        try await writer.run { event in
          switch event {
          case .omitted(let key, let obstacle): try printer.addOmitted(key, obstacle)
          case .unsaved(let error):
            Streams.warn("Warning: if this undo is interrupted, it may not be repeatable: \(error)")
          case .progress(let done): if done < total { try work.advance(done, of: total) }
          }
        }
      }
    } catch {
      try printer.finish(plan, result: writer.counts, isComplete: false)
      let failure = Failure(writing: error)
      let remedy: String =
        (error as? ClientError)?.isLimitExceeded == true
        ? "raise the limit and "
        : failure.isPermissionDenied ? "get the permission to write and " : ""
      // A time such as `15m` would mean a later revision in the next run.
      throw failure.adding(
        "\(writer.counts.changed) of \(UndoPrinter.keys(total)) were changed; "
          + "to continue, \(remedy)run the command again with --rev \(plan.targetRevision)"
      )
    }
    try printer.finish(plan, result: writer.counts)
    guard writer.counts.failed == 0 else {
      throw Failure(.error, "\(UndoPrinter.keys(writer.counts.failed)) could not be changed")
    }
  }
}
