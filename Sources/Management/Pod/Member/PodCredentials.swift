import Logging
import MartletCrypto
import MartletEnrollment
import MartletFiles
import MartletFlags
import MartletMemberFiles
import MartletPodRules
import MartletThreads

/// Revokes the administrator's certificates of former pods, and gives a new cluster its recovery key.
struct PodCredentials: Sendable {
  let command: PodCommand
  let member: PodMember
  let keeper: ClientSecretKeeper
  let logger: Logger

  private static let interval: Duration = .seconds(2)

  /// The background job.
  func run() async {
    guard command.isManaged else { return }
    var failures = FailureLog("cannot update the credentials of the pods", logger)
    while await Task.pause(for: Self.interval) {
      guard member.state.isServing, let registrar = member.serving?.registrar else { continue }
      do {
        try await revokePredecessors(with: registrar)
        if member.isLeader { try await lead(with: registrar) }
        failures.clear()
      } catch {
        failures.note(error)
      }
    }
  }

  /// Only once for a volume, so that a renewal does not revoke the copies of this pod's own file.
  private func revokePredecessors(with registrar: Registrar) async throws {
    let marker: String = "\(command.dataDirectory)/tls/predecessors-revoked"
    guard await !Blocking.run({ Files.exists(marker) }),
      try await registrar.revokePredecessors(except: keeper.rootSerial())
    else { return }
    try await Blocking.run { Result { try AtomicFile.replace(marker, with: []) } }.get()
  }

  private func lead(with registrar: Registrar) async throws {
    let names: [String] = (0..<SetView.replicasMax).map(command.identity.name(of:))
    try await registrar.revokeAdministrators(ofAbsent: names, except: keeper.rootSerial())
    let path: String = command.flags["recovery-key-file"]
    if !path.isEmpty {
      try await registrar.offerRecoveryKey { try KeyFile(reading: path).key.bytes }
    }
  }
}
