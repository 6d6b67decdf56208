import DequeModule
import MartletBase
import MartletLease
import MartletReplica

/// Renews several leases on one stream without waiting for the responses, and reconnects to any member when
/// the stream ends. Each lease is abandoned after a few renewals, so that the oracle sees whether it lives
/// for the last acknowledged TTL.
final class LeaseKeeper {
  private unowned let simulation: Simulation
  private var stream: SimulatedStream?
  /// The requests on `stream` without a response, and when each was sent.
  private var sent: Deque<(lease: Int64, time: UInt64)> = []

  init(_ simulation: Simulation) {
    self.simulation = simulation
  }

  func keep(_ lease: Int64, seconds: Int64) {
    schedule(lease, seconds: seconds, renewals: simulation.random.below(3))
  }

  private func schedule(_ lease: Int64, seconds: Int64, renewals: Int) {
    guard renewals > 0 else { return }
    let pause = UInt64(1 + simulation.random.below(Int(seconds) * 800)) * 1_000_000
    simulation.later(pause) { [self] in
      guard !simulation.clients.isEmpty else { return }
      send(lease)
      if simulation.random.oneIn(4) { try askTimeToLive(of: lease) }
      schedule(lease, seconds: seconds, renewals: renewals - 1)
    }
  }

  private func send(_ lease: Int64) {
    if stream?.member == nil {
      guard let member = simulation.randomMember() else { return }
      sent = []
      stream = SimulatedStream(at: member) { [weak self] in try self?.receive($0, seconds: $1) }
    }
    sent.append((lease, simulation.now))
    stream?.receive(lease)
  }

  /// Checks that a lease is reported as missing if it had ended before the request, and never while it is promised to live.
  private func askTimeToLive(of lease: Int64) throws {
    let oracle = simulation.oracle
    let hadEnded = oracle.model.leases[lease] == nil
    try simulation.randomMember()?.input { member in
      member.tasks.start {
        let result = await member.leaderLeases.timesFromLeader(of: LeaseID(lease))
        guard case .success(let times) = result else { return }
        member.attempt {
          member.simulation.count(.leaseQueries)
          let mustLive =
            oracle.model.leases[lease] != nil && oracle.promises[lease] ?? 0 > oracle.now
          guard times == nil ? mustLive : hadEnded else { return }
          throw Violation(.lease, "\(member.node.name) reports lease \(lease) wrongly")
        }
      }
    }
  }

  private func receive(_ lease: Int64, seconds: Int64) throws(Violation) {
    guard let request = sent.popFirst(), request.lease == lease else {
      throw Violation(.lease, "the response for lease \(lease) is out of order")
    }
    guard seconds > 0 else { return }
    simulation.count(.renewals)
    // The oracle checks later expiries.
    let oracle = simulation.oracle
    if let expiry = oracle.expiries.last(where: { $0.lease == lease }),
      expiry.at < request.time + oracle.shortestSpan(seconds: seconds)
    {
      throw Violation(
        .lease,
        "lease \(lease) is renewed, and expired at \(Trace.seconds(expiry.at))"
      )
    }
  }
}
