import FoundationEssentials
import MartletApply
import MartletClient
import MartletFiles
import MartletFlags
import MartletKeyTools

/// `apply`.
struct ApplyCommand {
  static let command = Command(
    path: ["apply"],
    usage: "[options] <file>",
    summary: "Make users, roles, limits and settings match a YAML file",
    flags: [
      Flag("dry-run", .bool, "", "Only show the changes, and exit with 7 if there are any"),
      Flag(
        "force",
        .bool,
        "",
        "Skip the checks of settings, and prune the backup, the audit log and users with valid certificates"
      ),
      Flag("prune", .bool, "", "Remove what the file's sections lack, except root and the caller"),
    ],
    formats: .lists,
    takesFiles: true,
    run: run
  )

  /// Enough for 100,000 users with a role each.
  private static let fileBytesMax: Int = 16 << 20

  /// The settings that pruning removes only with `--force`.
  private static let protections: KeyValuePairs<String, String> = [
    "audit-log": "the audit log", "backup-url": "the backup",
  ]

  private let invocation: Invocation
  private let connection: Connection
  private let reader: ClusterReader
  /// The file's name in messages.
  private let name: String
  private let passwords: [Name: String]

  private var prunes: Bool { invocation.flags.bool("prune") }
  private var isForced: Bool { invocation.flags.bool("force") }

  private static func run(_ invocation: Invocation) async throws {
    let path: String = try invocation.onlyArgument(
      or: "apply needs one file, or - for standard input"
    )
    let name: String = path == "-" ? "standard input" : path
    do {
      let file = try ClusterFile(parsing: try text(of: path, name))
      let passwords: [Name: String] = try file.passwords(
        directory: path.lastIndex(of: "/").map { String(path[...$0]) } ?? "",
        environment: ProcessInfo.processInfo.environment
      )
      try await ClusterCommands.withAdministration(invocation) { connection in
        try await ApplyCommand(
          invocation: invocation,
          connection: connection,
          reader: ClusterReader(connection),
          name: name,
          passwords: passwords
        ).apply(file)
      }
    } catch let problems as FileProblems {
      throw ApplyPrinter.failure(problems, in: name)
    }
  }

  private static func text(of path: String, _ name: String) throws -> String {
    do {
      let bytes: [UInt8] =
        path == "-"
        ? try InputLines.all(bytesMax: fileBytesMax)
        : try EditedFile.bytes(path, bytesMax: fileBytesMax)
      return try EditedFile.text(of: bytes)
    } catch let error as EditedFile.Failure {
      throw Failure(.invalidInput, "cannot read \(name): \(error)")
    }
  }

  private func apply(_ given: ClusterFile) async throws {
    let present: Observation = try await reader.observe(for: given)
    let file: ClusterFile = try await reader.checked(given, for: present)
    let caller: Name? = await reader.caller(named: Name(invocation.userName), in: present)
    let verdicts: [Name: PasswordVerdict] = try await reader.compare(passwords, in: present)
    let review = try Review(file, present, passwords: verdicts, prunes: prunes, caller: caller)
    if !isForced { try await checkSettings(of: review.plan, file) }
    let printer = ApplyPrinter(review, format: invocation.format)
    printer.printPlan()
    let losses: [String] = try await losses(of: review.plan)
    for loss in losses { Streams.warn("Warning: \(loss)") }
    let needsForce: Bool = !losses.isEmpty && !isForced
    guard !invocation.flags.bool("dry-run") else {
      if needsForce { Streams.warn("Warning: applying this plan needs --force") }
      printer.printResult(isApplied: false)
      if review.plan.stages.isEmpty { return }
      throw Failure(.drift, nil)
    }
    guard !needsForce else {
      throw Failure(.error, "nothing was changed, because this plan needs --force")
        .adding(
          "correct the file, or first remove these items with `user delete` or `setting unset`"
        )
    }
    if !review.plan.stages.isEmpty {
      try await execute(review.plan)
      // The connection can no longer log in.
      let hasLoggedOut: Bool =
        caller.map { review.plan.stages.last == [.setPassword(user: $0)] } ?? false
      if !hasLoggedOut {
        try await verify(file, changed: passwords.filter { verdicts[$0.key] == .different }, caller)
      }
    }
    printer.printResult(isApplied: true)
  }

  /// The effects of pruning that a revert of the file does not undo. A misspelled name or a forgotten setting would cause them.
  private func losses(of plan: Plan) async throws -> [String] {
    let settings: [String] = Self.protections.filter { plan.settings[$0.key] == .some(nil) }
      .map { setting, effect in
        "\(name) lacks the setting \(setting), so --prune turns off \(effect)"
      }
    let users: [String] = try await reader.validCertificates(deletedBy: plan)
      .sorted { $0.key < $1.key }
      .map { user, count in
        "deleting user \(user) permanently revokes \(count) valid certificate\(count == 1 ? "" : "s"), "
          + "even if the user is added again"
      }
    return settings + users
  }

  /// The safeguards of `setting set`, and the members' checks.
  private func checkSettings(of plan: Plan, _ file: ClusterFile) async throws {
    let settings: [String: String?] = plan.settings
    for case (let setting, let value?) in settings.sorted(by: { $0.key < $1.key }) {
      do {
        try await SettingCommands.check(
          setting,
          value,
          keepsRetention: settings["auto-compaction-retention"] == nil,
          connection.client.settings.withDeadline(connection.timeout)
        )
      } catch let failure as Failure {
        throw locating(failure, at: setting, in: file)
      }
    }
    do throws(PlanRunner.StepFailure) {
      try await plan.trySettings(on: connection)
    } catch {
      guard case .setting(let setting, _, _) = error.step else { throw error }
      throw locating(Self.failure(of: error), at: setting, in: file)
    }
  }

  /// A member's rejection needs no gRPC status in front of it.
  private static func failure(of step: PlanRunner.StepFailure) -> Failure {
    var failure = Failure(step.cause)
    if step.cause.outcome == .refused { failure.message = step.cause.message }
    return failure
  }

  private func locating(_ failure: Failure, at setting: String, in file: ClusterFile) -> Failure {
    var located: Failure = failure
    located.message = "\(name):\(file.line(ofSetting: setting) ?? 1): \(failure)"
    return located
  }

  private func execute(_ plan: Plan) async throws {
    do {
      try await PlanRunner(connection, passwords: passwords, checksMembers: !isForced).run(plan)
    } catch let error as PlanRunner.StepFailure {
      var failure: Failure = Self.failure(of: error)
      failure.message = "the step `\(error.step)` failed: \(failure)"
      let remedy: String = error.cause.outcome == .refused ? "correct the cause, and " : ""
      throw failure.adding(
        "the plan may be partly applied; \(remedy)repeat the command to finish it"
      )
    }
    let changed: Set<String> = Set(plan.settings.keys)
    guard !changed.isEmpty, let list = try? await connection.client.settings.list() else { return }
    let shown = list.settings.filter { changed.contains($0.name) }
    for line in SettingText.warnings(list, shown) { Streams.warn(line) }
  }

  /// Reads the cluster again, because others may have changed it, and because etcd ignores some requests without an error.
  private func verify(_ file: ClusterFile, changed: [Name: String], _ caller: Name?) async throws {
    let present: Observation = try await reader.observe(for: file)
    let verdicts: [Name: PasswordVerdict] = try await reader.compare(changed, in: present)
    let review = try Review(file, present, passwords: verdicts, prunes: prunes, caller: caller)
    guard let step = review.plan.steps.first else { return }
    let cause: String =
      switch step {
      case .setPassword: "a user who was created without a password cannot get one"
      case .limit:
        "a member of an earlier release ignores some values; otherwise repeat the command"
      default: "somebody else may be changing the cluster; repeat the command"
      }
    throw Failure(.error, "the plan was applied, but `\(step)` is still needed", detail: cause)
  }
}
