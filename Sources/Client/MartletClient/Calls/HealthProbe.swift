import MartletBase
import MartletProto
import MartletRPC
import NIOCore

/// Probes a failed endpoint repeatedly until it can serve, so that no call has to test it.
struct HealthProbe {
  let client: RPCClient
  let tls: TLSSource?
  let firstPause: Duration

  /// The timeout of one probe.
  static let timeout = TimeAmount.seconds(2)

  /// Calls `healthy` and returns when the endpoint can serve, or the task is cancelled.
  func run(_ healthy: () -> Void) async {
    var backoff = Backoff(min: firstPause, max: Endpoint.suspicionMax)
    while await Background.sleep(for: backoff.next()) {
      if await canServe() {
        if !Task.isCancelled { healthy() }
        return
      }
    }
  }

  /// True for a member that has a leader, and for a server that does not reveal its status.
  private func canServe() async -> Bool {
    await tls?.refresh(within: nil)
    let options = CallOptions(timeout: Self.timeout, metadata: [CallOptions.requiresLeader])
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
      // The server may deny this client its status.
      return !ClientError(error, .read, endpoint: nil).recovery.avoidsMember
    }
  }
}
