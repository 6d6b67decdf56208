import MartletProto

/// The special cases of watches for etcd's gRPC proxy, and whether an endpoint is one. A value without I/O.
///
/// That proxy does not identify itself, but it is the only server that never responds to a progress request.
package struct EtcdProxyRules: Sendable {
  private enum Verdict {
    /// No progress request has had a response yet. The precautions apply, because they do no harm elsewhere.
    case undecided
    /// A stream's requests have stayed without a response.
    case proxy
    case otherServer
  }

  private var verdict: Verdict = .undecided

  package init() {}

  package mutating func noteProgressResponse() {
    verdict = .otherServer
  }

  /// A stream has been silent for `WatchHeartbeat.silenceMax`. Returns whether that is a failure.
  mutating func noteSilence() -> Bool {
    if verdict == .undecided { verdict = .proxy }
    return verdict == .otherServer
  }

  /// Whether a new stream requests progress at once, to find out what its silence will mean.
  var needsProbe: Bool { verdict == .undecided }

  /// Whether a stream sends its heartbeat with this number. The proxy logs an error for each, so the intervals double.
  func allowsHeartbeat(number: Int) -> Bool { verdict != .proxy || number.nonzeroBitCount == 1 }

  /// Whether a cache confirms its progress by a read. That cannot show that the stream is alive, so it is a last resort.
  var confirmsByReading: Bool { verdict != .otherServer }

  /// Whether all watches must move to a new stream after `response`. The proxy may have attached them to the compacted
  /// watch, and they would stay silent.
  func restartsStream(after response: Etcdserverpb.WatchResponse) -> Bool {
    response.compactRevision > 0 && verdict != .otherServer
  }

  /// Whether a watch that the server has ended must still be cancelled. The proxy keeps it, and attaches new ones to it.
  var cancelsEndedWatches: Bool { verdict != .otherServer }

  /// The place among the `pending` IDs of the request that has created the watch `id`. A member responds in the order of the
  /// requests, but a proxy does not.
  static func place(ofCreated id: Int64, among pending: some Sequence<Int64>) -> Int {
    pending.enumerated().first { $0.element == id }?.offset ?? 0
  }
}
