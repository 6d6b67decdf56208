import MartletBase
import MartletLease
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads

/// Renews leases for the keep-alive streams of one event loop, in the leader's table of leases.
/// Confined to its event loop.
///
/// In a cluster of one member most renewals are answered at once. A renewal waits if it needs a
/// response from a confirmed leader, as all do in a larger cluster, or a checkpoint in the log.
/// Later ones on the same stream wait behind them.
final class LeaseRenewer {
  /// A renewal that waits.
  struct Ticket: Sendable {
    var call: CallID
    var renewal: PendingRenewals.Ticket

    var lease: LeaseID { renewal.lease }
  }

  private let loop: RequestLoop
  private let leases: LeaseRegistry
  private let queue: RenewalQueue
  private lazy var checkpoints = Checkpoints(renewer: self)
  private var scratch = ByteWriter(capacity: 64)
  private var streams: [CallID: PendingRenewals] = [:]
  /// When there are this many streams, those that have ended are removed: not every end is reported.
  private var streamsMax = LeaseRenewer.streamsMin

  private static let streamsMin = 64

  init(loop: RequestLoop) {
    self.loop = loop
    leases = loop.shared.leases
    queue = RenewalQueue(loop: loop)
    // A round may end after the services were removed.
    queue.answered = { [weak self] in self?.take($1, for: $0) }
    queue.failed = { [weak self] in self?.end($0.call, RPCStatus($1)) }
  }

  /// Renews a lease for a stream.
  func renew(_ lease: LeaseID, _ call: ServerCall) {
    if streams[call.id] == nil, loop.shared.status.readsAreLocal {
      switch leases.renew(lease, now: MonotonicTime.now.nanoseconds) {
      case .renewed(let seconds): return answer(lease, seconds: seconds, call)
      case .unknown: return answer(lease, seconds: 0, call)
      case .notPrimary, .needsCheckpoint: break
      }
    }
    forgetEnded()
    guard let renewal = streams[call.id, default: PendingRenewals()].append(lease) else {
      return end(call.id, RPCStatus(.tooManyRequests))
    }
    renew(Ticket(call: call.id, renewal: renewal))
  }

  private func renew(_ ticket: Ticket) {
    guard loop.shared.status.readsAreLocal else { return queue.append(ticket) }
    take(leases.renew(ticket.lease, now: MonotonicTime.now.nanoseconds), for: ticket)
  }

  private func take(_ outcome: LeaseRenewal, for ticket: Ticket) {
    guard let call = loop.calls.call(ticket.call),
      let step = streams[ticket.call]?.take(outcome, for: ticket.renewal)
    else { return forget(ticket.call) }
    switch step {
    case .fail: end(ticket.call, RPCStatus(.noLeader))
    case .proposeCheckpoint: proposeCheckpoint(of: ticket.lease, call)
    case .respond(let answers):
      for ready in answers { answer(ready.lease, seconds: ready.seconds, call) }
      guard let stream = streams[ticket.call], stream.isEmpty else { return }
      streams[ticket.call] = nil
      if stream.isEnded { call.finish(.ok) }
    }
  }

  private func answer(_ lease: LeaseID, seconds: Int64, _ call: ServerCall) {
    let header = loop.shared.header
    let revision = loop.shared.store.currentRevision
    call.send { writer in
      header.write(revision: revision, into: &writer)
      writer.append(field: 2, varint: lease.rawValue)
      writer.append(field: 3, varint: seconds)
    }
  }

  /// Called when the client has half-closed its stream. The call ends once all renewals have their
  /// responses.
  func noteEnd(_ call: ServerCall) {
    if streams[call.id] == nil { return call.finish(.ok) }
    streams[call.id]?.isEnded = true
  }

  /// Forgets a call that has ended.
  func forget(_ call: CallID) {
    streams[call] = nil
    loop.proposals.streamAnswers[call] = nil
  }

  /// Ends a stream with an error.
  func end(_ id: CallID, _ status: RPCStatus) {
    forget(id)
    loop.calls.call(id)?.finish(status)
  }

  private func forgetEnded() {
    guard streams.count >= streamsMax else { return }
    streams = streams.filter { loop.calls.call($0.key) != nil }
    streamsMax = max(Self.streamsMin, streams.count * 2)
  }

  // MARK: Through the log

  private func proposeCheckpoint(of lease: LeaseID, _ call: ServerCall) {
    loop.proposals.streamAnswers[call.id] = checkpoints
    scratch.removeAll()
    Etcdserverpb.LeaseCheckpointRequest(
      checkpoints: [Etcdserverpb.LeaseCheckpoint(id: lease.rawValue)]
    ).encode(into: &scratch)
    loop.proposals.send(.leaseCheckpoint, scratch.bytes, call)
    // `propose` has ended the call if there was no capacity for the request.
    if !call.isActive { forget(call.id) }
  }

  /// Receives the outcomes of the checkpoints.
  private final class Checkpoints: StreamAnswers {
    private unowned let renewer: LeaseRenewer

    init(renewer: LeaseRenewer) {
      self.renewer = renewer
    }

    func take(_ answer: ReplyQueue.Answer, _ call: ServerCall) -> Bool {
      if case .failure(let error) = answer {
        renewer.end(call.id, RPCStatus(error))
        return false
      }
      guard let renewal = renewer.streams[call.id]?.checkpointApplied() else { return false }
      renewer.renew(Ticket(call: call.id, renewal: renewal))
      return renewer.streams[call.id]?.awaitsCheckpoint ?? false
    }
  }
}
