import Logging
import MartletConfiguration
import MartletEnrollment
import MartletFlags
import MartletMember
import MartletPodRules
import MartletTLS
import MartletThreads
import Synchronization

/// Keeps an application's credentials in `--client-secret` valid, while this pod's member leads.
final class ClientSecretKeeper: Sendable {
  private let command: PodCommand
  private let api: KubernetesAPI
  private let member: PodMember
  private let tasks: FailingTasks
  private let logger: Logger
  private let isPending: Atomic<Bool>
  /// Whether the Secret had no content when it was last read.
  private let isEmpty = Atomic(false)

  private static let task: String = "updating the client Secret"
  private static let interval: Duration = .seconds(5)
  private static let leadershipInterval: Duration = .milliseconds(500)

  init(
    command: PodCommand,
    api: KubernetesAPI,
    member: PodMember,
    tasks: FailingTasks,
    logger: Logger
  ) {
    self.command = command
    self.api = api
    self.member = member
    self.tasks = tasks
    self.logger = logger
    isPending = Atomic(!command.flags["client-secret"].isEmpty)
  }

  /// True for a pod that starts as the leader, until it has filled the Secret or has been refused. An application that is deployed after
  /// `helm install --wait` would otherwise mount an empty one.
  var delaysReadiness: Bool { isPending.load(ordering: .relaxed) && member.isLeader }

  /// The background job.
  func run() async {
    guard !command.flags["client-secret"].isEmpty else { return }
    // Kept until it is saved, so that a Secret that cannot be written does not fill the cluster's table of certificates.
    var unsaved: ApplicationCredentials?
    var hasOwnEndpoint = false
    while await Task.pause(for: Self.leadershipInterval) {
      if !hasOwnEndpoint { hasOwnEndpoint = await correctEndpoint() }
      if member.state.isServing, !member.isLeader { isPending.store(false, ordering: .relaxed) }
      guard let registrar = await member.confirmedLeader()?.registrar else { continue }
      do {
        try await update(with: registrar, &unsaved)
        tasks.note(Self.task, nil)
      } catch {
        tasks.note(Self.task, "\(error)")
        // A member that has filled the Secret before must become ready without the API.
        if KubernetesAPI.isTemporary(error), isEmpty.load(ordering: .relaxed) { continue }
      }
      isPending.store(false, ordering: .relaxed)
      _ = await Task.pause(for: Self.interval)
    }
  }

  private var endpoint: String { command.serviceHosts[0].url(defaultPort: command.ports.client) }

  private func read() async throws -> Secret {
    let keys: [String] = ["ca.crt", "tls.crt", "tls.key", "endpoints"]
    let secret = try await Secret(reading: command.flags["client-secret"], keys: keys, from: api)
    isEmpty.store(secret["tls.crt"].isEmpty, ordering: .relaxed)
    return secret
  }

  /// A Secret that was copied with its namespace leads applications to the original. Returns false if it must be repeated.
  private func correctEndpoint() async -> Bool {
    do {
      let secret: Secret = try await read()
      if !secret["endpoints"].isEmpty { try await secret.update(["endpoints": endpoint]) }
      return true
    } catch {
      return !KubernetesAPI.isTemporary(error)
    }
  }

  /// The serial number of the application's certificate if its user is root, like that of an administrator's file.
  func rootSerial() async throws -> String? {
    guard !command.flags["client-secret"].isEmpty, command.flags["client-user"] == "root" else {
      return nil
    }
    let certificate: String = try await read()["tls.crt"]
    return try? CertificateSummary(certificate: certificate).serial
  }

  private func update(
    with registrar: Registrar,
    _ unsaved: inout ApplicationCredentials?
  ) async throws {
    let user: String = command.flags["client-user"]
    let prefix: [UInt8] = Array(command.flags["client-prefix"].utf8)
    registrar.restrict(role: user, to: prefix)
    let secret: Secret = try await read()
    let next: ApplicationCredentials = try await registrar.renewing(
      unsaved
        ?? .init(
          authorities: secret["ca.crt"],
          certificate: secret["tls.crt"],
          key: secret["tls.key"]
        ),
      user: user,
      prefix: prefix
    )
    unsaved = next
    try await secret.update([
      "ca.crt": next.authorities, "tls.crt": next.certificate, "tls.key": next.key,
      "endpoints": endpoint,
    ])
    unsaved = nil
  }
}
