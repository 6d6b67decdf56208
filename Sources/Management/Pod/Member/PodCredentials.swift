import MartletCrypto
import MartletEnrollment
import MartletFiles
import MartletFlags
import MartletMember
import MartletMemberFiles
import MartletPodRules
import MartletThreads

/// Revokes the administrator's certificates of former pods, and gives a new cluster its recovery key.
struct PodCredentials: Sendable {
  let command: PodCommand
  let member: PodMember
  let keeper: ClientSecretKeeper
  let tasks: FailingTasks

  private static let interval: Duration = .seconds(2)

  /// The background job.
  func run() async {
    guard command.isManaged else { return }
    while await Task.pause(for: Self.interval) {
      guard member.state.isServing, let registrar = member.serving?.registrar else { continue }
      await tasks.attempt("updating the credentials of the pods") {
        try await revokePredecessors(with: registrar)
        if member.isLeader { try await lead(with: registrar) }
      }
    }
  }

  /// Only once for a volume, so that a renewal does not revoke the copies of this pod's own file.
  private func revokePredecessors(with registrar: Registrar) async throws {
    let marker: String = "\(command.dataDirectory)/tls/predecessors-revoked"
    let isDone: Bool = try await BlockingWork.run(name: "martlet-volume") { Files.exists(marker) }
    guard !isDone, try await registrar.revokePredecessors(except: keeper.rootSerial()) else {
      return
    }
    try await BlockingWork.run(name: "martlet-volume") { try AtomicFile.replace(marker, with: []) }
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
