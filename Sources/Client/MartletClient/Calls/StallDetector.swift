import MartletProto
import MartletRPC
import NIOCore

/// Applies `StallPolicy` to an endpoint: moves its calls and streams away from a member that is paused or cut off.
///
/// It uses gRPC's health check, because servers allow an HTTP/2 ping only every five seconds.
struct StallDetector: Sendable {
  /// A third of `ClientConfiguration.stallTimeout`: the silence before the first check, and the timeout of each of two checks.
  let interval: Duration

  /// Returns when the endpoint has no calls in flight, or the task is cancelled.
  func monitor(_ endpoint: Endpoint, of caller: CallExecutor) async {
    var lastCheck: ContinuousClock.Instant = .now
    repeat {
      let rest: Duration = interval - endpoint.client.silence
      guard await Background.sleep(for: rest > .zero ? rest : interval) else { return }
      // A member without a leader need not be silent: it rejects some calls, and serves serializable reads.
      let isDue = endpoint.client.silence >= interval || .now >= lastCheck + interval * 2
      if isDue && endpoint.isInUse || endpoint.suspicion != nil {
        await examine(endpoint, caller)
        lastCheck = .now
      }
    } while endpoint.continuesMonitoring()
  }

  /// Returns when the member serves, has been left, or is no longer connected.
  private func examine(_ endpoint: Endpoint, _ caller: CallExecutor) async {
    var policy = StallPolicy(interval: interval)
    var spare: RPCClient?
    repeat {
      let failure: ClientError? = await stall(of: endpoint)
      switch policy.checked(isStalled: failure != nil, at: .now) {
      case .stay: break
      case .leave: endpoint.client.abandonCalls(StallPolicy.status, movingTo: spare)
      case .compare(let dialTimeout):
        let others: [Endpoint] = caller.endpoints.current.filter { $0 !== endpoint }
        if let failure, await Endpoint.failures(ofAll: others, within: interval) == nil {
          caller.noteHealth(endpoint, failure)
          policy.foundAlternative()
        } else if let dialTimeout, let other = await endpoint.dialSpare(within: dialTimeout) {
          spare = other
          policy.foundAlternative()
        }
        // A check without a response has taken this time already.
        if failure?.code == .noLeader { await Background.sleep(for: interval) }
      }
    } while policy.isStalled && !Task.isCancelled
    await spare?.shutdown()
  }

  private func stall(of endpoint: Endpoint) async -> ClientError? {
    guard endpoint.client.state == .ready, let failure = await endpoint.check(within: interval)
    else { return nil }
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
    await prepareConnection(within: timeout)
    return await check(client, within: timeout)
  }

  /// A second connection, if it leads to a member that passes the check. The address may be that of a load balancer, or a
  /// name with several records.
  func dialSpare(within timeout: Duration) async -> RPCClient? {
    guard let spare = client.makeSpare() else { return nil }
    await tls?.refresh(within: timeout)
    if await check(spare, within: timeout) == nil { return spare }
    await spare.shutdown()
    return nil
  }

  private func check(_ client: RPCClient, within timeout: Duration) async -> ClientError? {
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
