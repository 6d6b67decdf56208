import MartletProto
import MartletRPC
import NIOCore

/// Moves the calls and streams away from a member that is paused or cut off, while its connection stays open.
///
/// It uses gRPC's health check, because servers allow an HTTP/2 ping only every five seconds.
struct StallDetector: Sendable {
  /// A third of `ClientConfiguration.stallTimeout`: the silence before the first check, and the timeout of each of two checks.
  let interval: Duration

  static let status: RPCStatus = .unavailable("the member does not respond or has no leader")

  /// Returns when the endpoint has no calls in flight, or the task is cancelled.
  func monitor(_ endpoint: Endpoint, of caller: CallExecutor) async {
    repeat {
      let rest: Duration = interval - endpoint.client.silence
      guard (try? await Task.sleep(for: rest > .zero ? rest : interval)) != nil else { return }
      if endpoint.client.state == .ready, endpoint.client.silence >= interval, endpoint.isInUse {
        await examine(endpoint, caller)
      }
    } while endpoint.continuesMonitoring()
  }

  private func examine(_ endpoint: Endpoint, _ caller: CallExecutor) async {
    let others: [Endpoint] = caller.endpoints.current.filter { $0 !== endpoint }
    guard !others.isEmpty, let failure = await stall(of: endpoint) else { return }
    // If no other member is better, the cause may be an election, this machine or its network.
    guard await Endpoint.failures(ofAll: others, within: interval) == nil else { return }
    caller.noteHealth(endpoint, failure)
    if failure.code == .noLeader { try? await Task.sleep(for: interval) }
    if await stall(of: endpoint) != nil { endpoint.client.abandonCalls(Self.status) }
  }

  private func stall(of endpoint: Endpoint) async -> ClientError? {
    guard let failure = await endpoint.check(within: interval) else { return nil }
    // The check may be waiting behind a large response.
    let isSilent = failure.code == .deadlineExceeded && endpoint.client.silence >= interval
    return isSilent || failure.code == .noLeader ? failure : nil
  }

  /// Whether an endpoint must be checked before a write, because it may have stalled while it had no calls.
  func isUnverified(_ endpoint: Endpoint) -> Bool {
    endpoint.client.silence > interval * 3 && endpoint.suspicion == nil
  }
}

extension Endpoint {
  /// Nil if the member responds in time and has a leader. Needs no user.
  func check(within timeout: Duration) async -> ClientError? {
    prepareConnection()
    let options = CallOptions(timeout: TimeAmount(timeout), metadata: [CallOptions.requiresLeader])
    do throws(RPCError) {
      _ = try await HealthClient(client).check(.init(), options: options)
      return nil
    } catch {
      let failure = ClientError(error, .read, endpoint: self)
      // A server without the health service has responded too.
      return failure.outcome == .refused ? nil : failure
    }
  }

  /// Checks the endpoints concurrently. Nil as soon as one passes.
  static func failures(
    ofAll endpoints: [Endpoint],
    within timeout: Duration
  ) async -> [ClientError]? {
    await withTaskGroup(of: ClientError?.self) { group in
      for endpoint in endpoints { group.addTask { await endpoint.check(within: timeout) } }
      defer { group.cancelAll() }
      var failures: [ClientError] = []
      for await failure in group {
        guard let failure else { return nil }
        failures.append(failure)
      }
      return failures
    }
  }
}

extension CallOptions {
  /// The metadata with which a member that has no leader rejects a call, and ends a stream.
  static let requiresLeader: (name: String, value: String) = ("hasleader", "true")
}
