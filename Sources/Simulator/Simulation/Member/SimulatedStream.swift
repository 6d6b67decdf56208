import MartletBase
import MartletLease
import MartletProto
import MartletRaft
import MartletReplica

/// A member's end of a keep-alive stream. It only carries out what `PendingRenewals` and `LeaderLeases` decide.
final class SimulatedStream {
  private unowned let simulation: Simulation
  private let call: UInt64
  /// Nil once the stream has ended.
  private(set) var member: SimulatedMember?
  private let respond: (_ lease: Int64, _ seconds: Int64) throws -> Void
  private(set) var renewals = PendingRenewals()

  init(at member: SimulatedMember, respond: @escaping (Int64, Int64) throws -> Void) {
    simulation = member.simulation
    call = member.simulation.takeCall()
    self.member = member
    self.respond = respond
    simulation.oracle.streams.insert(call)
    member.streams[call] = self
  }

  func close() {
    member?.streams[call] = nil
    member = nil
  }

  /// Receives a request from the client.
  func receive(_ lease: Int64) {
    guard let ticket = renewals.append(LeaseID(lease)) else { return close() }
    if let member { simulation.disturbRenewal(at: member.node) }
    member?.later(simulation.linkDelay) { [self] _ in try renew(ticket) }
  }

  func checkpointEnded(_ answer: ReplyQueue.Answer) {
    if case .failure = answer { return close() }
    guard let ticket = renewals.checkpointApplied() else { return }
    member?.later(0) { [self] _ in try renew(ticket) }
  }

  private func renew(_ ticket: PendingRenewals.Ticket) throws {
    guard let member else { return }
    let begin = simulation.now
    guard !member.machine.status.readsAreLocal else {
      let outcome = member.machine.leases.renew(ticket.lease, now: member.machine.now)
      return try take(outcome, for: ticket, since: begin)
    }
    let timelyTerm = isTimely(ticket.lease, at: member) ? member.machine.status.term : nil
    member.tasks.start { [self] in
      guard case .success(let outcomes) = await member.leaderLeases.renewAtLeader([ticket.lease])
      else { return close() }
      self.member?.later(0) { [self] member in
        if outcomes[0] == .unknown, member.machine.status.term == timelyTerm {
          throw Violation(.lease, "lease \(ticket.lease) expires while its renewal waits")
        }
        try take(outcomes[0], for: ticket, since: begin)
      }
    }
  }

  /// Whether a renewal has reached the leader before the end of the lease, which must then not expire in that term. No client
  /// revokes these leases.
  private func isTimely(_ lease: LeaseID, at member: SimulatedMember) -> Bool {
    let end = simulation.oracle.promises[lease.rawValue] ?? 0
    return member.machine.isEstablishedLeader && simulation.now < end
  }

  private func take(
    _ outcome: LeaseRenewal,
    for ticket: PendingRenewals.Ticket,
    since begin: UInt64
  ) throws {
    guard let member else { return }
    let lease = ticket.lease.rawValue
    if case .renewed(let seconds) = outcome {
      simulation.note("renews", member.node, UInt64(lease), UInt64(seconds))
      simulation.oracle.promise(lease, seconds: seconds, from: begin)
    }
    defer {
      simulation.check(renewals.findFault() ?? member.machine.leases.findFault(), at: member.node)
    }
    switch renewals.take(outcome, for: ticket) {
    case .fail: close()
    case .respond(let responses):
      for response in responses { try respond(response.lease.rawValue, response.seconds) }
    case .proposeCheckpoint:
      let request = Etcdserverpb.LeaseCheckpointRequest(checkpoints: [.init(id: lease)])
      member.propose(.leaseCheckpoint, request.encoded(), call: call)
      simulation.noteRenewalCheckpoint()
    }
  }
}
