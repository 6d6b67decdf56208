import Logging
import MartletConfiguration
import MartletEnrollment
import MartletFlags
import MartletPodRules
import MartletThreads
import Synchronization

/// Keeps an application's credentials in `--client-secret` valid, while this pod's member leads.
final class ClientSecretKeeper: Sendable {
  private let command: PodCommand
  private let api: KubernetesAPI
  private let member: PodMember
  private let logger: Logger
  private let isPending: Atomic<Bool>

  private static let interval: Duration = .seconds(5)
  private static let leadershipInterval: Duration = .milliseconds(500)

  init(command: PodCommand, api: KubernetesAPI, member: PodMember, logger: Logger) {
    (self.command, self.api, self.member, self.logger) = (command, api, member, logger)
    isPending = Atomic(!command.flags["client-secret"].isEmpty)
  }

  /// True for a pod that starts as the leader, until it has tried to fill the Secret. An application that is deployed after
  /// `helm install --wait` would otherwise mount an empty one.
  var delaysReadiness: Bool { isPending.load(ordering: .relaxed) && member.isLeader }

  /// The background job.
  func run() async {
    guard !command.flags["client-secret"].isEmpty else { return }
    var failures = FailureLog("cannot update the client Secret", logger)
    // Kept until it is saved, so that a Secret that cannot be written does not fill the cluster's table of certificates.
    var unsaved: ApplicationCredentials?
    while await Task.pause(for: Self.leadershipInterval) {
      if member.state.isServing, !member.isLeader { isPending.store(false, ordering: .relaxed) }
      guard let registrar = await member.confirmedLeader()?.registrar else { continue }
      do {
        try await update(with: registrar, &unsaved)
        failures.clear()
      } catch {
        failures.note(error)
      }
      isPending.store(false, ordering: .relaxed)
      _ = await Task.pause(for: Self.interval)
    }
  }

  private func update(
    with registrar: Registrar,
    _ unsaved: inout ApplicationCredentials?
  ) async throws {
    let keys: [String] = ["ca.crt", "tls.crt", "tls.key", "endpoints"]
    let secret = try await Secret(reading: command.flags["client-secret"], keys: keys, from: api)
    let next: ApplicationCredentials = try await registrar.renewing(
      unsaved
        ?? .init(
          authorities: secret["ca.crt"],
          certificate: secret["tls.crt"],
          key: secret["tls.key"]
        ),
      user: command.flags["client-user"],
      prefix: Array(command.flags["client-prefix"].utf8)
    )
    unsaved = next
    try await secret.update([
      "ca.crt": next.authorities, "tls.crt": next.certificate, "tls.key": next.key,
      "endpoints": command.serviceHosts[0].url(defaultPort: command.ports.client),
    ])
    unsaved = nil
  }
}
