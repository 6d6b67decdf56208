package import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
package import MartletTLS
import MartletThreads
import Synchronization

/// Keeps the certificates of a running managed member valid.
///
/// A renewal needs no disk: the authorities are in memory, and a new certificate goes straight to the TLS contexts,
/// which use it for new connections. A thread writes it to the files afterwards. A full or hung disk therefore
/// cannot make the member present an expired certificate. Thread-safe.
package final class CertificateRenewer: Sendable {
  private typealias Consumer = @Sendable (CertifiedKey) throws(TLSError) -> Void

  private struct Slot {
    let profile: ManagedCertificates.Profile
    var current: CertifiedKey
    var consumers: [Consumer] = []
  }

  /// The wall clock is compared this often, instead of sleeping until a renewal is due, because it may jump.
  private static let checkInterval = Duration.seconds(1)
  /// How often failed writes are retried, lost files restored, and the administrator's file checked.
  private static let fileCheckNanoseconds: UInt64 = 60_000_000_000

  private let certificates: ManagedCertificates
  private let logger: Logger
  private let slots: Mutex<[Slot]>
  private let failures = LogOnce<String>(memoryNanoseconds: 86_400_000_000_000)

  /// Does what `ManagedCertificates.ensure` does, but only logs a failure to save a renewal, so that a member can
  /// start on a full disk.
  package init(_ certificates: ManagedCertificates, logger: Logger) throws {
    self.certificates = certificates
    self.logger = logger
    let now = WallClock.seconds()
    let initial = try certificates.profiles().map { profile in
      let stored = profile.read()
      let current = try profile.renewing(stored, now: now)
      // The TLS contexts are loaded from the files first, so these must be usable, even if expired.
      if stored == nil { try profile.write(current) }
      return Slot(profile: profile, current: current)
    }
    slots = Mutex(initial)
    writeCertificates()
  }

  /// The configured validity of the certificate in `file`; nil if that is not one of the renewed files.
  func validity(of file: String) -> Duration? {
    let own = [certificates.files.peer.certificate, certificates.files.server.certificate]
    return own.contains(file) ? certificates.settings.certificateValidity : nil
  }

  /// Gives the contexts their current certificate, and from then on each renewed one. A context that was configured
  /// with other files is left alone.
  package func supply(_ server: ServerTLS, _ client: ReloadingClientTLS? = nil) throws {
    try supply(server.settings.certificateFile) { issued throws(TLSError) in
      try server.override { $0.identity = issued }
    }
    guard let client else { return }
    try supply(client.settings.certificateFile) { issued throws(TLSError) in
      try client.override { $0.identity = issued }
    }
  }

  private func supply(_ file: String, _ consumer: @escaping Consumer) throws {
    try slots.withLock { slots in
      for index in slots.indices where slots[index].profile.files.certificate == file {
        try consumer(slots[index].current)
        slots[index].consumers.append(consumer)
      }
    }
  }

  /// Renews in memory until the task is cancelled. It bridges the start of a member, which may wait for its peers
  /// for a long time before `run` begins.
  package func runWithoutDisk() async {
    while await Task.pause(for: Self.checkInterval) { _ = renew(now: WallClock.seconds()) }
  }

  /// The background job. `memberURLs` returns the client URLs for the administrator's file.
  package func run(memberURLs: @escaping @Sendable () -> [String]) async {
    let writer = Mailbox<Void>()
    async let writing: Void = WorkerThread.run(name: "martlet-certs", closing: writer) {
      // Only changes are written, so that a member with an outdated list does not keep undoing the updates of
      // another one that shares the file.
      var written: [String] = []
      repeat {
        self.writeCertificates()
        self.renewAdminConfig()
        let urls = memberURLs()
        guard !urls.isEmpty, urls != written else { continue }
        self.attempt("failed to update the endpoints in the administrator's file") {
          try self.certificates.updateAdminConfig(memberURLs: urls)
          written = urls
        }
      } while writer.sleep(nanoseconds: Self.fileCheckNanoseconds)
    }
    var seen: [String] = []
    repeat {
      let urls = memberURLs()
      if renew(now: WallClock.seconds()) || urls != seen { _ = writer.post(()) }
      seen = urls
    } while await Task.pause(for: Self.checkInterval)
    await writing
  }

  /// Renews in memory the certificates that are due. Returns whether there were any.
  package func renew(now: Int) -> Bool {
    var renewed: [Slot] = []
    attempt("failed to renew a certificate") {
      try slots.withLock { slots in
        for (index, slot) in slots.enumerated() {
          let next = try slot.profile.renewing(slot.current, now: now)
          guard next.certificate != slot.current.certificate else { continue }
          for consumer in slot.consumers { try consumer(next) }
          slots[index].current = next
          renewed.append(slots[index])
        }
      }
    }
    for slot in renewed {
      logger.info(
        "renewed a certificate",
        metadata: [
          "certificate": "\(slot.profile.files.certificate)",
          "expires": "\(WallClock.text(slot.current.summary.notAfter))",
        ]
      )
    }
    return !renewed.isEmpty
  }

  private func writeCertificates() {
    // A data directory that was deleted must not reappear.
    guard Files.exists(certificates.files.directory) else { return }
    for slot in slots.withLock({ $0 }) {
      attempt("failed to save a certificate; using it from memory") {
        try slot.profile.write(slot.current)
      }
    }
  }

  private func renewAdminConfig() {
    attempt("failed to renew the administrator's certificate") {
      guard try certificates.renewAdminConfig(now: WallClock.seconds()) else { return }
      logger.info(
        "renewed the administrator's certificate",
        metadata: ["file": "\(certificates.settings.adminConfigFile)"]
      )
    }
  }

  /// Logs each cause of failure once a day.
  private func attempt(_ message: Logger.Message, _ body: () throws -> Void) {
    do {
      try body()
    } catch {
      if failures.isNew("\(error)") { logger.warning(message, metadata: ["cause": "\(error)"]) }
    }
  }
}
