import MartletBase
import MartletMember
import MartletPrometheus
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletServices

// Metrics of client requests and their proposals.
extension MemberCollector {
  func requestFamilies(_ counters: RPCCounters) -> [MetricFamily] {
    let requests = counters.methods.compactMap(\.requests)
    let abandoned = requests.reduce(0) { $0 + $1.abandonedProposals }
    let pending = requests.reduce(0) { $0 + $1.pendingProposals }
    let dropped = member.status.current.proposalsFailed
    let durations = counters.methods.flatMap(Self.durations(of:))
    let failures = counters.methods.compactMap(Self.failures(of:))
    return [
      .gauge("etcd_server_proposals_pending", pending)
        .help("Number of requests at this member that wait for the result of their proposal."),
      .counter("etcd_server_proposals_failed_total", dropped + abandoned)
        .help("Number of proposals that were dropped, timed out or were canceled by the client."),
      .histogram("etcd_server_request_duration_seconds", durations)
        .help("Time from the arrival of a request to its response, by type and outcome."),
      .counter("etcd_network_server_stream_failures_total", failures)
        .help("Number of watch and keep-alive streams ended by a malformed or oversized message."),
    ]
  }

  private static func durations(of method: MethodCounters) -> [MetricSample] {
    guard let requests = method.requests, let types = requestTypes(method.path) else { return [] }
    var samples: [MetricSample] = []
    for succeeded in [false, true] {
      var byType = [types.local: requests.durations(proposed: false, succeeded: succeeded)]
      byType[types.proposed, default: BucketHistogram(bounds: RequestStatistics.bounds)]
        .add(requests.durations(proposed: true, succeeded: succeeded))
      for (type, histogram) in byType.sorted(by: { $0.key < $1.key }) where histogram.count > 0 {
        let labels = [MetricLabel("type", type), MetricLabel("success", "\(succeeded)")]
        samples.append(MetricSample(.histogram(histogram), labels))
      }
    }
    return samples
  }

  /// etcd's names for the requests of a method, without and with a proposal. Nil if etcd does not measure them.
  private static func requestTypes(_ path: String) -> (local: String, proposed: String)? {
    let parts = path.split(separator: "/")
    guard parts.count == 2 else { return nil }
    let name = String(parts[1])
    let type: String
    switch (String(parts[0]), name) {
    case ("etcdserverpb.KV", "Txn"): return ("ReadonlyTxn", "Txn")
    case ("etcdserverpb.KV", "Compact"): type = "Compaction"
    case ("etcdserverpb.KV", _), ("etcdserverpb.Maintenance", "Alarm"): type = name
    case ("etcdserverpb.Lease", "LeaseGrant"), ("etcdserverpb.Lease", "LeaseRevoke"): type = name
    case ("etcdserverpb.Auth", _): type = name.hasPrefix("Auth") ? name : "Auth\(name)"
    default: return nil
    }
    return (type, type)
  }

  private static let streamNames = [
    "/etcdserverpb.Watch/Watch": "watch", "/etcdserverpb.Lease/LeaseKeepAlive": "lease-keepalive",
  ]

  /// Streams that ended on a message that was malformed or over a limit. Sending fails only when the client has
  /// disconnected, which etcd does not count either.
  private static func failures(of method: MethodCounters) -> MetricSample? {
    guard let name = streamNames[method.path] else { return nil }
    let codes: [RPCCode] = [.internal, .resourceExhausted]
    let count = codes.reduce(UInt64(0)) { $0 + method.handled[Int($1.rawValue)] }
    let labels = [MetricLabel("Type", "receive"), MetricLabel("API", name)]
    return MetricSample(.number(Double(count)), labels)
  }
}
