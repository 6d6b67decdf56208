import MartletBase
import MartletProto
import MartletRPC
import NIOCore

/// Asks an endpoint that failed how it is, again and again, until it can serve: no call is staked on
/// it meanwhile.
struct HealthProbe {
  let client: RPCClient
  let firstPause: Duration

  /// How long an answer may take.
  static let timeout = TimeAmount.seconds(2)

  /// Calls `healthy` and returns when the endpoint can serve, or the task is cancelled.
  func run(_ healthy: () -> Void) async {
    var backoff = Backoff(min: firstPause, max: Endpoint.suspicionMax)
    while (try? await Task.sleep(for: backoff.next())) != nil {
      if await canServe() {
        if !Task.isCancelled { healthy() }
        return
      }
    }
  }

  /// A member that has a leader, or a server that lets us know no more.
  private func canServe() async -> Bool {
    let options = CallOptions(timeout: Self.timeout)
    do throws(RPCError) {
      let request = Etcdserverpb.StatusRequest()
      let status = try await MaintenanceClient(client).status(request, options: options)
      guard status.leader != 0 else { return false }
      // A read replica is a learner that serves this call too.
      if status.isLearner {
        _ = try await ClusterClient(client).memberList(.init(), options: options)
      }
      return true
    } catch {
      let failure = ClientError(error, .read, endpoint: nil)
      return switch failure.code {
      // It answers, though not to us.
      case .permissionDenied, .invalidAuthToken, .userNameEmpty, .authRevisionIsOld:
        true
      case .other where failure.isLimitExceeded: true
      default: error.code == .unimplemented || error.code == .unauthenticated
      }
    }
  }
}
