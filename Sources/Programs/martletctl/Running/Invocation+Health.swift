import MartletClient
import MartletFlags
import MartletHealth
import MartletKeyTools

extension Invocation {
  /// Enough for a member to give up on its peers.
  private static let probeTimeout = Duration.milliseconds(2500)

  /// Examines all endpoints. `timeout` applies to each call.
  func assessCluster(timeout: Duration) async throws -> Assessment {
    try await withConnection { try await ClusterSurvey.assess($0.client, timeout: timeout) }
  }

  /// Adds the explanation to a failure that a missing quorum has caused. The probe takes a few seconds at most.
  func explainingQuorum(_ failure: Failure) async -> Failure {
    guard failure.mayBeLackOfQuorum else { return failure }
    // A second attempt to connect to the only endpoint would tell nothing new.
    if failure.isConnectionFailure, flags.trimmedList("endpoints").count <= 1 { return failure }
    // A login needs a quorum itself, and might prompt for the password again.
    var anonymous = flags
    anonymous.set("user", "")
    let probe = Invocation(
      command: command,
      flags: anonymous,
      arguments: [],
      countBeforeDash: nil,
      format: format
    )
    let assessment = try? await probe.assessCluster(timeout: Self.probeTimeout)
    var failure = failure
    failure.explanation = assessment?.quorumExplanation.map {
      "\($0).\nRun \"martletctl status\" for details and remedies."
    }
    return failure
  }
}
