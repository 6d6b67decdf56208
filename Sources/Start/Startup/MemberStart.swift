import Glibc
package import Logging
package import MartletConfiguration
import MartletConversion
import MartletCrypto
package import MartletEnrollment
import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMember
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
package import MartletRepair
import MartletReplica
package import MartletStandby
package import MartletStartRules
import MartletStorage

/// Act: carries out the steps that `StartFacts` decides, until the member's files are open. Each step can be repeated after a crash.
package final class MemberStart {
  package let configuration: ResolvedConfiguration
  package let logger: Logger
  /// These three are set when `open` is called.
  package private(set) var peerTLS: PeerTLS?
  package private(set) var renewer: CertificateRenewer?
  package private(set) var standby: StandbyPlan?
  package var directory: DataDirectory { survey.directory }

  var facts: StartFacts
  /// Until the member needs them. An etcd that is started during a take-over must fail at its ports, or it would wait for the
  /// lock on its database, and then run.
  var listeners: ListenerSockets?
  /// Open until the member has opened it too, so that its reader sees no end.
  private var auditPipe: OpenFile?
  private var survey: DirectorySurvey
  private var renewing: Task<Void, Never>?

  /// `diagnosis` has ended the member's previous run in this process.
  package init(
    _ configuration: ResolvedConfiguration,
    after diagnosis: Diagnosis?,
    checking checks: [Preflight.FileCheck],
    logger: Logger
  ) throws {
    self.configuration = configuration
    self.logger = logger
    try StorageError.checkLibrary()
    try configuration.directory.checkIsUnused()
    survey = DirectorySurvey(
      configuration.directory,
      configuration,
      diagnosis == nil ? .metadata : .stateFiles,
      Self.progress(logger)
    )
    facts = StartFacts(try StartFlags(configuration), survey.facts)
    facts.diagnosis = diagnosis
    guard diagnosis == nil else { return }
    let preflight = Preflight(configuration, survey, checks)
    if let first = preflight.errors.first { throw first.error }
    for warning in preflight.warnings { logger.warning("\(warning)") }
    listeners = preflight.listeners
    auditPipe = try Preflight.openAuditPipe(of: configuration)
    facts.flags.peerCertificateDefect = preflight.peerCertificateDefect
  }

  /// Returns the result of `open`, which owns the locked directory. If `open` throws evidence of damage, it must have closed the
  /// store and the log, and is called again for a repair.
  package func run<Member>(open: (DataDirectory, StartPlan) throws -> Member) async throws -> Member
  {
    defer {
      renewing?.cancel()
      listeners = nil
    }
    do {
      return try await takeSteps(open)
    } catch {
      directory.unlock()
      guard let refusal = error as? Refusal else { throw error }
      throw refusal.kind == .removed ? StartError.removed : .failed("\(refusal)")
    }
  }

  private func takeSteps<Member>(
    _ open: (DataDirectory, StartPlan) throws -> Member
  ) async throws -> Member {
    var hasFoundDamage: Bool = false
    var openFailure: (any Error)?
    while true {
      try Task.checkCancellation()
      if let error = survey.user ?? survey.failure { throw error }
      switch try facts.nextStep() {
      case .discover:
        facts.flags = try StartFlags(configuration, discovered: await discover())
        continue
      case .ask(let urls, let timeout):
        // A managed member may have to renew the certificate with which it asks.
        if configuration.source.managed != nil, try !lock() { break }
        facts.responses = try await ask(urls, within: timeout)
        continue
      case .listen:
        // The peer port may need certificates from the directory.
        if configuration.peerSecurity != nil, try !lock() { break }
        facts.callers = try await listenForCallers()
        if facts.callers?.isEmpty == false { facts.responses = nil }
        continue
      case .becomeStandby:
        let plan = try StandbyPlan(configuration)
        let base = try await plan.waitForBase(logger)
        if try lock() { try plan.initialize(directory, with: base, configuration.keyring) }
      case .takeOver:
        try takeOver(survey)
      case .open(let plan):
        guard try lock() else { break }
        do {
          return try prepare(plan, open)
        } catch Recovery.Failure.removed {
          throw Refusal.removed
        } catch {
          let damage: Damage? =
            hasFoundDamage ? nil : (error as? Recovery.Failure).map(facts.damage) ?? Damage(error)
          guard damage != nil || (plan.repair != nil && Self.isDiskFull(error)) else { throw error }
          facts.diagnosis = damage.map { Diagnosis(.damage($0)) }
          facts.lacksSpace = damage == nil
          facts.responses = nil
          hasFoundDamage = hasFoundDamage || damage != nil
          openFailure = error
        }
      case .freeSpace(let mayUseOwnFiles):
        guard try lock() else { break }
        let hasFreed: Bool = try freeSpace(mayUseOwnFiles)
        if !hasFreed, let openFailure { throw openFailure }
        facts.lacksSpace = false
      case let step:
        guard try lock() else { break }
        try await perform(step)
      }
      survey = DirectorySurvey(
        directory.reread(),
        configuration,
        facts.diagnosis == nil ? .metadata : .stateFiles,
        Self.progress(logger)
      )
      facts.directory = survey.facts
    }
  }

  /// Returns whether the directory is still as it was seen.
  private func lock() throws -> Bool {
    if directory.isLocked { return true }
    try directory.lock()
    return survey.isCurrent
  }

  private func prepare<Member>(
    _ plan: StartPlan,
    _ open: (DataDirectory, StartPlan) throws -> Member
  ) throws -> Member {
    var plan: StartPlan = plan
    explain(plan)
    // The entries that were read may be large.
    survey.forgetData()
    facts.directory.data = nil
    try makeTLS()
    if directory.identity == nil {
      plan.place?.location = FileLocation(ofDataDirectory: directory.path)
    } else {
      try StoreLink(dataDirectory: directory.path).settle()
      try directory.retireEtcdDatabase()
      try RepairSteps(directory).complete()
    }
    if configuration.keyring != nil, let warning = try directory.plainEtcdFilesWarning() {
      logger.warning("\(warning)")
    }
    if directory.identity?.isStandby == true { standby = try StandbyPlan(configuration) }
    let used: DataDirectory = plan.repair?.step == .wait ? try directory.staged() : directory
    try convert(used)
    return try open(used, plan)
  }

  private func explain(_ plan: StartPlan) {
    var fields: Logger.Metadata = [
      "directory": "\(directory.path)", "cluster": "\(plan.owner.clusterID)",
    ]
    fields["flags"] = facts.flags.founding.map { "\($0.clusterID)" }
    for warning in facts.warnings(for: plan) { logger.warning("\(warning)", metadata: fields) }
    guard facts.flags.joins, facts.responses != nil, plan.firstMetadata != nil, plan.repair == nil
    else { return }
    logger.notice(
      "joining a cluster",
      metadata: ["cluster": "\(plan.owner.clusterID)", "member": "\(plan.owner.memberID)"]
    )
  }

  /// Needs the lock, because it may issue certificates.
  @discardableResult
  func makeTLS() throws -> PeerTLS? {
    guard peerTLS == nil else { return peerTLS }
    if let managed = configuration.source.managed {
      let isRecovering: Bool = SavedSettings(dataDirectory: directory.path).isRecovering(managed)
      let renewer = try CertificateRenewer(
        ManagedCertificates(
          managed,
          files: ManagedFiles(dataDirectory: directory.path),
          name: configuration.source.name
        ),
        recoveryKey: isRecovering ? KeyFile(reading: managed.recoveryKeyFile).key.bytes : nil,
        logger: logger
      )
      self.renewer = renewer
      renewing = Task { await renewer.runWithoutDisk() }
    }
    peerTLS = try configuration.makePeerTLS(logger: logger)
    if let peerTLS { try renewer?.supply(peerTLS.server, peerTLS.client) }
    return peerTLS
  }

  private static func isDiskFull(_ error: any Error) -> Bool {
    switch error {
    case StorageError.diskFull, is SpaceShortage, DataDirectoryError.cannotCreate(_, ENOSPC): true
    default: (error as? LogError)?.isDiskFull == true
    }
  }
}
