import Logging
import MartletArchiver
import MartletConfiguration
import MartletEnrollment
import MartletMember
import MartletMemberFiles
import MartletPeer
import MartletRPCServer
import MartletReplica
import MartletServices
import MartletStandby
import MartletStartRules
import MartletStartup
import MartletStorage
import MartletTLS
import MartletTelemetry
import MartletThreads
import Synchronization

/// Assembles a server from a `RunningMember`, the services, the listeners and the background jobs.
///
/// `init` opens the files and starts the threads that use them. `serve` adds the listeners and the background jobs,
/// and `shutDown` ends everything.
final class MemberRuntime: Sendable {
  let context: MemberContext
  let member: RunningMember
  let loops = LoopTable()
  let tls: ServerTLS?
  /// The TLS of the old client listeners, while `martlet adopt` keeps them.
  let formerTLS: ServerTLS?
  let peerTLS: PeerTLS?
  /// Nil unless the member issues its own certificates.
  let renewer: CertificateRenewer?
  /// Nil unless the client port has TLS.
  let revocations: RevocationFollower?
  let certificateExpiry: CertificateExpiry
  let settings: SettingFollower
  let requestHandler = PeerRequestHandler()
  let health = HealthStatus()
  let jobs = BackgroundJobs()
  /// Calls for locks and elections that are waiting.
  let waiting = WaitingCalls()
  /// Set by `serve`.
  let clientPort = Mutex<ClientPort?>(nil)

  /// Nil while the member has no backup target.
  var archiver: Archiver? { settings.backup.archiver }
  var local: LocalMember { context.local }
  var hasher: StoreHasher { context.hasher }

  /// Opens the files and starts the threads. When it throws, the caller has to close `directory`.
  init(
    _ start: MemberStart,
    directory: DataDirectory,
    plan opening: StartPlan,
    tokens: TokenProvider
  ) throws {
    let configuration = start.configuration
    let logger = start.logger
    let plan = start.standby
    let peerTLS = start.peerTLS
    let renewer = start.renewer
    // A standby checks `--backup-url` at once, but uses it only after its promotion.
    let backupTarget = try BackupTarget(configuration, using: configuration.source).flatMap {
      plan == nil ? $0 : nil
    }
    let isAutomatic = configuration.security?.automatic != nil
    let filedTLS = isAutomatic ? nil : try configuration.makeTLS(logger: logger)
    if let filedTLS { try renewer?.supply(filedTLS) }
    formerTLS = try configuration.makeFormerTLS(logger: logger)
    let audit = try AuditSettings(configuration.source).map { try AuditLog($0, logger: logger) }
    let opened = try OpenedMember(
      configuration,
      directory: directory,
      plan: opening,
      logger: logger
    )
    do {
      // A self-signed certificate is written to the data directory, so it is made only after the
      // member's data could be opened.
      tls = isAutomatic ? try configuration.makeTLS(logger: logger) : filedTLS
    } catch {
      opened.base.close()
      throw error
    }
    // A standby must not accept the primary's tokens: it would revive expired ones, and the backup contains them.
    if plan == nil { opened.machine.loggedIn = { tokens.know($0, givenAt: $1) } }
    if plan == nil { BackupSwitch.holdLog(of: opened, configuration.source) }
    self.peerTLS = peerTLS
    self.renewer = renewer
    certificateExpiry = CertificateExpiry(
      client: tls,
      formerClient: formerTLS,
      peer: peerTLS?.server,
      peerDialing: peerTLS?.client,
      renewer: renewer
    )
    let member: RunningMember
    do {
      member = try RunningMember(
        opened,
        configuration,
        results: loops,
        peerRequests: requestHandler.requests,
        peerHTTP: requestHandler,
        peerTLS: peerTLS,
        logger: logger
      )
    } catch {
      opened.base.close()
      throw error
    }
    self.member = member
    revocations = tls.map { RevocationFollower(member.local, tls: $0) }
    do {
      context = try MemberContext(
        member,
        opened,
        configuration,
        tokens: tokens,
        renewer: renewer,
        standby: plan.map { Standby($0, member, opened) },
        audit: audit
      )
    } catch {
      member.local.replica.stop()
      opened.base.close()
      Task { await member.stopPeers() }
      throw error
    }
    audit?.start(metrics: member.metrics)
    settings = SettingFollower(
      configuration,
      context,
      loops: loops,
      backup: BackupSwitch(backupTarget, configuration, member, context),
      replaysSettings: opened.replaysSettings
    )
  }
}
