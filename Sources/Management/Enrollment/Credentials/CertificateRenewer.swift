package import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
package import MartletInternalProto
package import MartletProto
import MartletReplica
package import MartletTLS
import MartletThreads
import Synchronization

/// Holds the authorities and the certificates of a running managed member, and keeps the certificates valid.
///
/// A change needs no disk: it goes straight to the TLS contexts, and a thread writes it to the files afterwards. A full
/// or hung disk therefore cannot make the member present an expired certificate, or trust a retired authority.
/// Thread-safe.
package final class CertificateRenewer: Sendable {
  /// Everything that is in effect.
  struct State: Sendable {
    var authorities: Authorities
    /// In the order of `CertificateProfile.Port`.
    var certificates: [CertifiedKey]
    fileprivate(set) var profiles: [CertificateProfile]
    /// Counts the changes.
    fileprivate(set) var version = 0
  }

  private typealias Consumer = @Sendable (State) throws -> Void

  /// The wall clock is compared this often, instead of sleeping until a renewal is due, because it may jump.
  private static let checkInterval = Duration.seconds(1)
  /// How often lost files are restored and the administrator's file is checked, and how soon a failed write is retried.
  private static let fileCheckNanoseconds: UInt64 = 60_000_000_000
  private static let retryNanoseconds: UInt64 = 2_000_000_000

  let certificates: ManagedCertificates
  /// The private part, if the member was given it and has needed it.
  let recoveryKey: [UInt8]?
  private let logger: Logger
  private let state: Mutex<State>
  /// Its lock orders the changes of `state`, whose own lock is never held for long.
  private let consumers = Mutex<[Consumer]>([])
  private let saved = Mutex<State?>(nil)
  private let adminCertificate = Mutex<AdminFile.Certificate?>(nil)
  private let clientPort = Mutex<ServerTLS?>(nil)
  private let writer = Mailbox<Void>()
  private let failures = LogOnce<String>(memoryNanoseconds: 86_400_000_000_000)

  /// Does what `ManagedCertificates.ensure` does, but only logs a failure to save a renewal, so that a member can
  /// start on a full disk.
  package init(
    _ certificates: ManagedCertificates,
    recoveryKey: [UInt8]? = nil,
    logger: Logger
  ) throws {
    self.certificates = certificates
    self.recoveryKey = recoveryKey
    self.logger = logger
    let (authorities, own) = try certificates.load(now: WallClock.seconds())
    let profiles = certificates.profiles(authorities)
    state = Mutex(State(authorities: authorities, certificates: own, profiles: profiles))
    save()
  }

  var current: State { state.withLock { $0 } }
  var authorities: Authorities { current.authorities }

  /// The state that the files have; nil if none has been saved yet.
  var durable: State? { saved.withLock { $0 } }

  /// The certificate in the administrator's file when that was last checked.
  var administrator: AdminFile.Certificate? { adminCertificate.withLock { $0 } }

  /// The certificates that clients have presented recently.
  var certificateUses: [CertificateUse] { clientPort.withLock { $0 }?.certificateUses ?? [] }

  /// The configured validity of the certificate in `file`; nil if that is not one of the renewed files.
  func validity(of file: String) -> Duration? {
    let own = [certificates.files.peer.certificate, certificates.files.server.certificate]
    return own.contains(file) ? certificates.settings.certificateValidity : nil
  }

  // MARK: Changes

  /// Gives the contexts their current certificate and authorities, and from then on each change. Those that were
  /// configured with other files are left alone. The client port has no `client`.
  package func supply(_ server: ServerTLS, _ client: ReloadingClientTLS? = nil) throws {
    let files = certificates.files
    var new: [Consumer] = [
      { state in
        let paths = [server.settings.certificateFile, server.settings.authoritiesFile]
        try server.override { state.apply(to: &$0, replacing: paths, of: files) }
      }
    ]
    if let client {
      new.append { state in
        let paths = [client.settings.certificateFile, client.settings.authoritiesFile]
        try client.override { state.apply(to: &$0, replacing: paths, of: files) }
      }
    } else {
      clientPort.withLock { $0 = server }
    }
    try consumers.withLock { consumers in
      for consumer in new { try consumer(current) }
      consumers += new
    }
  }

  /// Replaces the provisional authorities by those in `table`, in memory, if the recovery key unseals them.
  package func recoverAuthorities(from table: Martletpb.CredentialTable) {
    guard let recoveryKey else { return }
    update { state in
      let recovered: Authorities = state.authorities.recovering(table, with: recoveryKey)
      if recovered.isRecovered { state.authorities = recovered }
    }
  }

  /// Renews in memory the certificates that are due. Returns whether there were any.
  package func renew(now: Int) -> Bool {
    update(now: now) { _ in }
  }

  /// Puts a change into effect, with the renewals that are due. Returns whether anything has changed. Not on an
  /// event loop.
  @discardableResult
  func update(now: Int = WallClock.seconds(), _ change: (inout State) -> Void) -> Bool {
    consumers.withLock { consumers in
      let previous = current
      var next = previous
      change(&next)
      let hasNewAuthorities = next.authorities.message != previous.authorities.message
      if hasNewAuthorities { next.profiles = certificates.profiles(next.authorities) }
      attempt("failed to renew a certificate") {
        next.certificates = try zip(next.profiles, next.certificates).map {
          try $0.renewing($1, now: now)
        }
      }
      guard hasNewAuthorities || next.certificates != previous.certificates else { return false }
      next.version += 1
      let isInEffect = attempt("failed to change the TLS configuration") {
        for consumer in consumers { try consumer(next) }
      }
      guard isInEffect else { return false }
      state.withLock { $0 = next }
      writer.post(())
      logChanges(from: previous, to: next)
      return true
    }
  }

  private func logChanges(from previous: State, to next: State) {
    let old = previous.authorities.state
    let new = next.authorities.state
    if old.active != new.active || old.generations.map(\.name) != new.generations.map(\.name) {
      logger.notice(
        "changed the certificate authorities",
        metadata: [
          "trusted-generations": "\(new.generations.map(\.number))", "active": "\(new.active)",
        ]
      )
    }
    for (profile, certificate) in zip(next.profiles, next.certificates)
    where !previous.certificates.contains(certificate) {
      logger.info(
        "renewed a certificate",
        metadata: [
          "certificate": "\(profile.files(in: certificates.files).certificate)",
          "expires": "\(WallClock.text(certificate.summary.notAfter))",
        ]
      )
    }
  }

  /// Suspends until the files have the current state. Returns false if that takes longer than `patience`.
  func waitUntilSaved(atMost patience: Duration) async -> Bool {
    let version = current.version
    let deadline = ContinuousClock.now + patience
    while durable?.version ?? -1 < version {
      guard .now < deadline, await Task.pause(for: .milliseconds(5)) else { return false }
    }
    return true
  }

  // MARK: Jobs

  /// Renews in memory until the task is cancelled. It bridges the start of a member, which may wait for its peers
  /// for a long time before `run` begins.
  package func runWithoutDisk() async {
    while await Task.waitForTick(every: Self.checkInterval) { _ = renew(now: WallClock.seconds()) }
  }

  /// Makes the thread check the administrator's file now.
  func checkFiles() { writer.post(()) }

  /// The background job. `memberURLs` returns the client URLs for the administrator's file, and `isRevoked` judges
  /// its certificate. `lineage` returns the member's.
  package func run(
    memberURLs: @escaping @Sendable () -> [String],
    isRevoked: @escaping @Sendable (CertificateSummary) -> Bool,
    lineage: @escaping @Sendable () -> UInt64
  ) async {
    await concurrently {
      await BlockingWork.runJob(name: "martlet-certs", closing: self.writer) {
        // Only changes are written, so that a member with an outdated list does not keep undoing the updates of
        // another one that shares the file.
        var written: [String] = []
        var pause: UInt64
        repeat {
          pause = self.save() ? Self.fileCheckNanoseconds : Self.retryNanoseconds
          self.renewAdminConfig(lineage: lineage(), isRevoked)
          let urls = memberURLs()
          guard !urls.isEmpty, urls != written else { continue }
          self.attempt("failed to update the endpoints in the administrator's file") {
            let file = try self.certificates.adminFile(self.authorities, lineage: lineage())
            try file?.follow(memberURLs: urls)
            written = urls
          }
        } while self.writer.sleep(nanoseconds: pause)
      }
    } and: {
      var seen: [String] = []
      repeat {
        let urls = memberURLs()
        let isDue: Bool = urls != seen || administrator.map { isRevoked($0.summary) } == true
        if !renew(now: WallClock.seconds()), isDue { checkFiles() }
        seen = urls
      } while await Task.waitForTick(every: Self.checkInterval)
    }
  }

  @discardableResult
  private func save() -> Bool {
    // A data directory that was deleted must not reappear.
    guard Files.exists(certificates.files.directory) else { return false }
    let state = current
    return attempt("failed to save a certificate; using it from memory") {
      try certificates.save(state.authorities, state.certificates)
      saved.withLock { $0 = state }
    }
  }

  private func renewAdminConfig(lineage: UInt64, _ isRevoked: (CertificateSummary) -> Bool) {
    attempt("failed to renew the administrator's certificate") {
      let file = try certificates.adminFile(authorities, lineage: lineage)
      let found = try file?.renew(now: WallClock.seconds(), isRevoked: isRevoked)
      adminCertificate.withLock { if $0?.summary != found?.summary { $0 = found } }
      guard found?.isNew == true else { return }
      logger.info(
        "renewed the administrator's certificate",
        metadata: ["file": "\(certificates.settings.adminConfigFile)"]
      )
    }
  }

  /// Logs each cause of failure once a day. Returns whether `body` has succeeded.
  @discardableResult
  private func attempt(_ message: Logger.Message, _ body: () throws -> Void) -> Bool {
    do {
      try body()
      return true
    } catch {
      if failures.isNew("\(error)") { logger.warning(message, metadata: ["cause": "\(error)"]) }
      return false
    }
  }
}

extension CertificateRenewer.State {
  /// Replaces those of a context's files that are the member's own.
  fileprivate func apply(
    to tls: inout TLSOverride,
    replacing paths: [String],
    of files: ManagedFiles
  ) {
    for (profile, certificate) in zip(profiles, certificates)
    where paths.contains(profile.files(in: files).certificate) {
      tls.identity = certificate
    }
    if paths.contains(files.peerAuthority.certificate) {
      tls.authorities = authorities.trustedPeers
    }
    if paths.contains(files.clientAuthority.certificate) {
      tls.authorities = authorities.trustedClients
    }
  }
}
