package import MartletBase
import MartletRPC

/// The progress of a call whose request goes through the Raft log.
package enum ProposalState: UInt8, Sendable {
  /// The call has proposed nothing.
  case none
  /// The call waits for the result of its proposal. It keeps this state if the proposal succeeds.
  case pending
  /// The replica has responded with an error.
  case rejected
}

/// The durations of the unary calls of one method, and the fate of their proposals.
package struct RequestStatistics: Sendable {
  /// The upper bounds of the histograms' buckets, in seconds.
  package static let bounds = [Double].doubling(from: 0.001, count: 14)

  /// Calls that ended without the result of their proposal: they timed out or were canceled.
  package private(set) var abandonedProposals: UInt64 = 0
  /// Calls that are waiting for the result of their proposal.
  package internal(set) var pendingProposals: UInt64 = 0
  private var histograms = [BucketHistogram](repeating: BucketHistogram(bounds: bounds), count: 4)

  /// The durations of the calls that did or did not make a proposal, and did or did not succeed.
  package func durations(proposed: Bool, succeeded: Bool) -> BucketHistogram {
    histograms[Self.index(proposed, succeeded)]
  }

  private static func index(_ proposed: Bool, _ succeeded: Bool) -> Int {
    (proposed ? 2 : 0) + (succeeded ? 1 : 0)
  }

  mutating func noteEnded(_ proposal: ProposalState, _ code: RPCCode, nanoseconds: UInt64) {
    histograms[Self.index(proposal != .none, code == .ok)].note(nanoseconds: nanoseconds)
    if proposal == .pending, code != .ok { abandonedProposals += 1 }
  }

  mutating func add(_ other: RequestStatistics) {
    abandonedProposals += other.abandonedProposals
    pendingProposals += other.pendingProposals
    for index in histograms.indices { histograms[index].add(other.histograms[index]) }
  }
}

extension ServerCall {
  /// Records the progress of the call's proposal for `RequestStatistics`.
  package func noteProposal(_ state: ProposalState) {
    guard let slot = loop.runningSlot(id) else { return }
    slot.proposal = state
    // The time is not read: the checks before a proposal take microseconds.
    if state == .pending, slot.request.isOpen { slot.request.enter(.consensus, at: 0) }
  }
}

extension RPCServerLoop {
  /// Adds the statistics of the unary methods to `counters`.
  func addRequests(to counters: inout RPCCounters) {
    for (method, statistics) in requests.enumerated() {
      let info = methods[method].info
      guard !info.requestStreaming, !info.responseStreaming else { continue }
      counters.methods[method].requests = statistics
    }
    for slot in slots where slot.phase == .call && slot.proposal == .pending {
      counters.methods[slot.method].requests?.pendingProposals += 1
    }
  }
}
