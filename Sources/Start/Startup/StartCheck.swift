import Glibc
import Logging
package import MartletConfiguration
import MartletConversion
import MartletJSON
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletRepair
import MartletReplica
import MartletStartRules
import MartletTLS

/// `martlet --check`: looks and decides like a start, but does not act.
package struct StartCheck {
  private var outline: (action: String, summary: String)?
  private var errors: [(code: String, error: any Error)] = []
  private var warnings: [String] = []
  private var unchecked: [String] = []
  private var dependsOnPeers: Bool = false
  private var dependsOnUsers: Bool = false

  /// A check that has ended before it could look at the member's files.
  package init(failing error: any Error) {
    errors = (error as? ConfigurationError)?.all.map { ("flags", $0) } ?? [("data-dir", error)]
  }

  package init(invalidCommand message: String) { errors = [("flags", StartError.failed(message))] }

  /// Adds the errors that the setup of `martlet init` or `martlet join` would have.
  package mutating func noteSetup(_ failures: [any Error], joins: Bool) {
    errors += failures.map { ("files", $0) }
    // The setup chooses random IDs.
    if outline?.action == "found" { outline?.summary = "the member founds a new, empty cluster" }
    guard joins else { return }
    outline = ("join", "the member joins the token's cluster")
    dependsOnPeers = true
    unchecked.append("whether the cluster accepts the token, and reaches this member")
  }

  package init(
    _ configuration: ResolvedConfiguration,
    _ notices: [ConfigurationNotice],
    _ checks: [Preflight.FileCheck]
  ) {
    let survey = DirectorySurvey(configuration.directory, configuration, .records)
    let needsAccess: Bool = checkOwners(of: survey.directory)
    let outputs: [Preflight.FileCheck] = configuration.source.logOutputs.map { name in
      { try Preflight.checkOutput(name, of: "--log-outputs") }
    }
    let preflight = Preflight(
      configuration,
      survey,
      checks + (needsAccess ? outputs : []),
      needsAccess: needsAccess
    )
    errors = preflight.errors
    warnings +=
      notices.map { "\($0.setting): \($0.meaning ?? $0.message)" } + preflight.warnings
      + configuration.transportSecurityWarnings
    if let bytes = survey.conversion?.neededBytes {
      warnings.append(
        "the store has an earlier format; a start first converts it, which needs up to \(bytes >> 20 + 1) MiB of disk space"
      )
    }
    if survey.user != nil {
      unchecked.append(
        "the data, and ports that are in use: a server runs on the directory, and must be stopped first"
      )
    }
    if let path = Preflight.auditPipe(of: configuration) {
      unchecked.append("whether \(path) has a reader")
    }
    if !configuration.source.backupURL.isEmpty {
      unchecked.append("whether the backup can be written; the member starts either way")
    }
    if let problem = configuration.source.rootPasswordProblem {
      dependsOnUsers = true
      unchecked.append("whether the cluster has enabled authentication")
      warnings.append("unless authentication is enabled, the start fails: \(problem)")
    }
    if configuration.source.managed != nil {
      unchecked.append("the certificates, which a managed member issues itself")
    } else {
      checkValidity(of: configuration.security, "--cert-file")
      checkValidity(of: configuration.peerSecurity?.listening, "--peer-cert-file")
    }
    guard survey.failure == nil, let flags = try? StartFlags(configuration) else { return }
    var facts = StartFacts(flags, survey.facts)
    facts.flags.peerCertificateDefect = preflight.peerCertificateDefect
    if survey.user != nil, survey.facts.repair == nil, !survey.facts.hasLog {
      facts.diagnosis = Diagnosis(.damage(facts.damage(.noLog)))
    }
    do {
      outline = try predict(facts).outline
      if let defect = preflight.peerCertificateDefect { warnings.append(defect) }
    } catch {
      errors.append((error.kind.rawValue, error))
    }
  }

  /// Assumes that no other process objects.
  private mutating func predict(_ facts: StartFacts) throws(Refusal) -> StartStep {
    var facts: StartFacts = facts
    let step: StartStep = try facts.nextStep()
    switch step {
    case .ask:
      unchecked.append("the responses of the peers")
      facts.responses = []
      do {
        return try predict(facts)
      } catch {
        // This flag is for peers that are lost.
        if facts.flags.forcesNewCluster { throw error }
        dependsOnPeers = true
        warnings.append("if no peer responds, the start fails: \(error)")
      }
    case .listen:
      unchecked.append("whether a running cluster has a member at this address")
      facts.callers = []
      return try predict(facts)
    case .claim(let copyCheck, let record):
      if copyCheck.members.members.count > 1 {
        unchecked.append("whether the original of this moved or copied directory still runs")
      }
      facts.place = record
      let next: StartStep = try predict(facts)
      guard copyCheck.mayBeCopy else { return next }
      dependsOnPeers = true
    case .discover: unchecked.append("the discovery, and the responses of the peers")
    case .becomeStandby, .reloadStandby: unchecked.append("the backup")
    case .takeOver:
      if facts.flags.forcesNewCluster {
        warnings.append(
          "--force-new-cluster then removes all other members, unless they have a quorum"
        )
      }
      unchecked.append(
        "the conversion of the keys; `martletutl migrate rehearse` tries it on a snapshot"
      )
      unchecked.append("whether the effect of etcd's latest log entries can be determined")
    case .open(let plan): warnings += facts.warnings(for: plan)
    default: break
    }
    return step
  }

  /// A member starts with such a certificate, because it loads a new one while it runs.
  private mutating func checkValidity(of plan: TransportSecurityPlan?, _ flag: String) {
    let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
    guard let plan, plan.automatic == nil,
      let tls = try? plan.makeTLS(directory: "", logger: logger),
      let own = tls.certificates.presented.first
    else { return }
    let now = WallClock.seconds()
    let trusted = tls.certificates.trusted.map(\.subject)
    if now < own.notBefore || now > own.notAfter {
      warnings.append(
        "\(flag) is valid only from \(WallClock.text(own.notBefore)) to \(WallClock.text(own.notAfter)), so handshakes would fail"
      )
    }
    guard tls.settings.servesPeers, !tls.settings.authoritiesFile.isEmpty,
      !tls.certificates.presented.contains(where: {
        trusted.contains($0.issuer) || trusted.contains($0.subject)
      })
    else { return }
    warnings.append(
      "--peer-trusted-ca-file lacks the issuer of \(flag), so peers with that file would reject it"
    )
  }

  /// Returns false if the member presumably runs as the directory's owner, whose access this user cannot try.
  private mutating func checkOwners(of directory: DataDirectory) -> Bool {
    var top = stat()
    guard stat(directory.path, &top) == 0 else { return true }
    if top.st_mode & S_IRWXO != 0 {
      warnings.append("other users can access \(directory.path); its mode should be 0700")
    }
    guard top.st_uid != geteuid() else { return true }
    unchecked.append(
      "whether user \(top.st_uid), who owns \(directory.path), can use the files; run the check as that user"
    )
    if geteuid() == 0 {
      warnings.append("a start as root would create files that user \(top.st_uid) cannot use")
    }
    if top.st_uid != 0, let file = directory.files.first(where: { $0.info.st_uid != top.st_uid }) {
      warnings.append(
        "\(file.path) belongs to user \(file.info.st_uid); run `chown -R \(top.st_uid)` on its directory"
      )
    }
    return geteuid() == 0 || !DataDirectory.hasData(path: directory.path)
  }

  package var passes: Bool { errors.isEmpty }

  private var summary: String {
    guard passes else { return "A start would fail." }
    let action: String = outline?.summary ?? ""
    if dependsOnUsers { return "A start needs authentication to be enabled: \(action)." }
    return "A start \(dependsOnPeers ? "depends on the peers" : "would succeed"): \(action)."
  }

  package var text: String {
    let lines: [String] = errors.map { "error: \($0.error)" } + warnings.map { "warning: \($0)" }
    return ([summary] + lines + unchecked.map { "not checked: \($0)" }).joined(separator: "\n")
  }

  package var json: String {
    let report: JSONValue = [
      "ok": .bool(passes),
      "action": passes ? outline.map { .string($0.action) } : nil,
      "summary": .string(summary),
      "errors": .array(
        errors.map { ["code": .string($0.code), "message": .string("\($0.error)")] }
      ),
      "warnings": .strings(warnings), "unchecked": .strings(unchecked),
    ]
    return report.text(.readable)
  }
}
