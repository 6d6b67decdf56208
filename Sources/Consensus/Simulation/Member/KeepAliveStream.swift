import DequeModule
import MartletBase
import MartletLease
import MartletProto
import MartletRaft
import MartletReplica

/// A member's end of a keep-alive stream, which does what `LeaseRenewer` does in a server. Several renewals
/// may be in flight, and their responses keep their order.
final class KeepAliveStream {
  private struct Ticket {
    var lease: LeaseID
    var number: Int
    /// The true time after which the renewal fails.
    var deadline: UInt64
  }

  private unowned let simulation: Simulation
  private let call: UInt64
  /// Nil once the stream has ended.
  private(set) weak var member: SimulatedMember?
  private let respond: (_ lease: Int64, _ seconds: Int64) throws -> Void
  private var renewals = PendingRenewals()
  /// The renewals that wait for a checkpoint in the log, in the order of their proposals.
  private var checkpoints: Deque<Ticket> = []

  private static let timeoutNanoseconds: UInt64 = 7_000_000_000
  private static let retryNanoseconds: UInt64 = 200_000_000

  init(at member: SimulatedMember, respond: @escaping (Int64, Int64) throws -> Void) {
    simulation = member.simulation
    call = member.simulation.takeCall()
    self.member = member
    self.respond = respond
    simulation.oracle.streams.insert(call)
    member.streams[call] = self
  }

  var awaitsCheckpoint: Bool { !checkpoints.isEmpty }

  func close() {
    member?.streams[call] = nil
    member = nil
  }

  /// Receives a request from the client.
  func receive(_ lease: Int64) {
    guard let number = renewals.append(LeaseID(lease)) else { return close() }
    let deadline = simulation.now + Self.timeoutNanoseconds
    let ticket = Ticket(lease: LeaseID(lease), number: number, deadline: deadline)
    member?.later(simulation.linkDelay) { [self] _ in askLeader(ticket) }
  }

  func checkpointEnded(_ answer: ReplyQueue.Answer) {
    if case .failure = answer { return close() }
    if let ticket = checkpoints.popFirst() { askLeader(ticket) }
  }

  private func askLeader(_ ticket: Ticket) {
    guard let member else { return }
    let status = member.machine.status
    guard simulation.now < ticket.deadline, !member.isStopping || status.readsAreLocal else {
      return close()
    }
    let isLocal = status.role == .leader
    guard let leader = isLocal ? member : member.dial(status.leader)?.member,
      isLocal || !simulation.network.isCut(from: member.node, to: leader.node)
    else { return retry(ticket) }
    // A leader that never responds, because it has crashed, ends the stream.
    var isAnswered = false
    member.later(ticket.deadline - simulation.now) { [self] _ in if !isAnswered { close() } }
    leader.later(simulation.linkDelay) { [self] leader in
      try renew(ticket.lease, at: leader) { [self] outcome in
        isAnswered = true
        self.member?.later(simulation.linkDelay) { [self] _ in try take(outcome, for: ticket) }
      }
    }
  }

  private func retry(_ ticket: Ticket) {
    member?.later(Self.retryNanoseconds) { [self] _ in askLeader(ticket) }
  }

  /// The time of the lease begins when the quorum is asked, because another member may already lead when the
  /// quorum responds. A confirmation that took as long as an election is not accepted.
  private func renew(
    _ lease: LeaseID,
    at leader: SimulatedMember,
    _ completion: @escaping (LeaseRenewal) -> Void
  ) throws {
    guard leader.machine.status.role == .leader else { return completion(.notPrimary) }
    let asked = (clock: leader.machine.now, time: simulation.now)
    try leader.whenLinearizable { [unowned simulation, unowned leader] in
      guard leader.machine.now - asked.clock < SimulatedMember.electionNanoseconds else {
        return completion(.notPrimary)
      }
      let outcome = leader.machine.leases.renew(lease, now: asked.clock)
      if case .renewed(let seconds) = outcome {
        simulation.note("renews", leader.node, UInt64(lease.rawValue), UInt64(seconds))
        simulation.oracle.promise(lease.rawValue, seconds: seconds, from: asked.time)
      }
      completion(outcome)
    }
  }

  private func take(_ outcome: LeaseRenewal, for ticket: Ticket) throws {
    guard let member else { return }
    switch outcome {
    case .renewed(let seconds): try settle(ticket, seconds: seconds)
    case .unknown: try settle(ticket, seconds: 0)
    case .notPrimary: retry(ticket)
    case .needsCheckpoint:
      checkpoints.append(ticket)
      let checkpoint = Etcdserverpb.LeaseCheckpoint(id: ticket.lease.rawValue)
      let request = Etcdserverpb.LeaseCheckpointRequest(checkpoints: [checkpoint])
      member.propose(.leaseCheckpoint, request.encoded(), call: call)
      simulation.noteRenewalCheckpoint()
    }
  }

  private func settle(_ ticket: Ticket, seconds: Int64) throws {
    for ready in renewals.settle(ticket.number, seconds: seconds) {
      try respond(ready.lease.rawValue, ready.seconds)
    }
  }
}
