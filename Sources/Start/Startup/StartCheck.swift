import Glibc
import Logging
package import MartletConfiguration
import MartletJSON
import MartletMemberFiles
import MartletMembership
import MartletRepair
import MartletReplica
import MartletStartRules
import MartletTLS

/// `martlet --check`: looks and decides like a start, but does not act.
package struct StartCheck {
  private var step: StartStep?
  private var errors: [(code: String, error: any Error)] = []
  private var warnings: [String] = []
  private var unchecked: [String] = []

  package init(invalidFlags error: ConfigurationError) { errors = [("flags", error)] }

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
    if survey.user != nil {
      unchecked.append(
        "the data, and ports that are in use: a server runs on the directory, and must be stopped first"
      )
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
      step = try predict(facts)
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
      return (try? predict(facts)) ?? step
    case .claim(let claimant, let record):
      if claimant.members.members.count > 1 {
        unchecked.append("whether the original of this moved or copied directory still runs")
      }
      facts.place = record
      return claimant.isDisplaced ? step : try predict(facts)
    case .discover: unchecked.append("the discovery, and the responses of the peers")
    case .becomeStandby, .reloadStandby: unchecked.append("the backup")
    case .takeOver:
      unchecked.append(
        "the conversion of the keys; `martletutl migrate rehearse` tries it on a snapshot"
      )
    case .open(let plan): warnings += facts.ignoredFlags(plan)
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
    let (now, trusted) = (WallClock.seconds(), tls.certificates.trusted.map(\.subject))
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
    passes ? "A start would succeed: \(step?.summary ?? "")." : "A start would fail."
  }

  package var text: String {
    let lines: [String] = errors.map { "error: \($0.error)" } + warnings.map { "warning: \($0)" }
    return ([summary] + lines + unchecked.map { "not checked: \($0)" }).joined(separator: "\n")
  }

  package var json: String {
    let report: JSONValue = [
      "ok": .bool(passes), "action": passes ? step.map { .string($0.outline.action) } : nil,
      "summary": .string(summary),
      "errors": .array(
        errors.map { ["code": .string($0.code), "message": .string("\($0.error)")] }
      ),
      "warnings": .strings(warnings), "unchecked": .strings(unchecked),
    ]
    return report.text(.readable)
  }
}
