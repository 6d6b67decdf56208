package import MartletBase
import MartletInjection
import MartletMVCC
import MartletProto
import MartletRaft

// Routes the proposals of this member and of its peers to the leader.
extension ReplicaMachine {
  /// Proposes a block that `ProposalBatch.take()` made.
  ///
  /// Clients' requests are refused while the backlog is too large. The member's own proposals
  /// (`isUrgent`) are subject only to Raft's limit, which is higher. In a cluster of several members,
  /// proposals are held while there is no leader. When `name` is returned in
  /// `ReplicaOutput.proposalsNotDone`, the proposals that have no response by then will never be
  /// applied.
  package func receive(
    proposals block: ByteBlock,
    named name: ProposalBlockName? = nil,
    isUrgent: Bool = false
  ) {
    let proposals = ProposalForwarder.Held(
      requests: ProposalBatch.requests(in: block),
      byteCount: block.count,
      name: name,
      tick: tickCount
    )
    propose(proposals, isUrgent: isUrgent)
  }

  func propose(_ proposals: ProposalForwarder.Held, isUrgent: Bool) {
    guard isUrgent || hasRoomForLoad, forwarder.canHold(bytes: proposals.byteCount) else {
      return refuse(proposals, .tooManyRequests)
    }
    forwarder.hold(proposals)
    proposeHeld()
  }

  private var hasRoomForLoad: Bool {
    committed.byteCount < configuration.unappliedBytesMax
      && raft.lastIndex - applied.index < configuration.unappliedEntriesMax
      && raft.uncommittedBytes
        < configuration.raft.uncommittedBytesMax - configuration.urgentBytesReserved
  }

  /// Proposes or forwards the held blocks in order, until one has to wait.
  func proposeHeld() {
    while let first = forwarder.held.first {
      if let origin = first.origin, raft.role != .leader || raft.term != origin.message.term {
        // Its sender learns of the new term and proposes again.
      } else if let change = first.change, let error = objection(to: change) {
        refuse(first, error)
      } else if flushes.isStoreFull, isAlone, hasFullBacklog {
        // The proposals would be logged, but not applied before there is space.
        refuse(first, .diskFull)
      } else if raft.leader != .none, !acceptsRequests {
        return
      } else if raft.role == .leader {
        do throws(ProposeError) {
          if let change = first.change {
            try raft.propose(change.confChange(context: first.requests[0]))
          } else if !first.requests.isEmpty {
            try proposeWithTime(first.requests)
          }
          forwarder.noteProposed(first, in: raft.term)
          if let origin = first.origin { respond(to: origin, .accepted(lastIndex: raft.lastIndex)) }
        } catch .transferring, .configurationPending {
          // Only one membership change may be pending. The next one blocks all later proposals.
          return
        } catch {
          refuse(first, RequestError(error))
        }
      } else if raft.leader != .none {
        forward(first.payloads, named: first.name)
        forwarder.noteProposed(first, in: raft.term)
      } else if isAlone {
        refuse(first, logWrites.isDiskFull ? .diskFull : .noLeader)
      } else {
        return
      }
      forwarder.dropFirstHeld()
    }
  }

  /// Drops proposals that have waited for longer than any client waits for a response.
  func expireHeld() {
    let patience = UInt64(configuration.patienceTicks)
    guard tickCount > patience else { return }
    let oldest = tickCount - patience
    while let first = forwarder.held.first, first.tick < oldest { forwarder.dropFirstHeld() }
    forwarder.sent.forget(sentBefore: oldest)
  }

  private func refuse(_ proposals: ProposalForwarder.Held, _ error: RequestError) {
    if let origin = proposals.origin {
      let handles = proposals.requests.map { request in
        request.withUnsafeBytes { InternalRequest.handle(in: $0).rawValue }
      }
      return respond(to: origin, .refused(reason: UInt64(error.rawValue), handles: handles))
    }
    refuse(proposals.requests.map(handle(of:)), error)
  }

  private func refuse(_ handles: [RequestHandle], _ error: RequestError) {
    status.proposalsFailed += UInt64(handles.count)
    for handle in handles { refuse(handle, error) }
  }

  /// The handle of a request for which a client of this member waits; `.none` for others.
  func handle(of request: SharedBytes) -> RequestHandle {
    request.withUnsafeBytes { InternalRequest($0, epoch: configuration.epoch).handle }
  }

  /// Proposes a request of this member itself, for which no call waits. Returns false when that is not
  /// possible now. On its way to the leader the proposal may be lost.
  @discardableResult
  func propose(_ operation: ReplicatedOperation, _ request: [UInt8]) -> Bool {
    var batch = ProposalBatch(epoch: configuration.epoch, capacity: request.count + 64)
    request.withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    let requests = ProposalBatch.requests(in: batch.take())
    if raft.role == .leader { return acceptsRequests && (try? proposeWithTime(requests)) != nil }
    // These operations exist at every level. A member under repair needs them before it knows the cluster's.
    guard raft.leader != .none else { return false }
    forward(requests.map { .normal($0) })
    return true
  }

  /// Proposes requests as the leader. `requests` must not be empty.
  private func proposeWithTime(_ requests: [SharedBytes]) throws(ProposeError) {
    guard stamper.isDue(wallClock, in: raft.term) else {
      try raft.propose(requests)
      return
    }
    try raft.propose(EntryStamper.stamping(requests, with: wallClock))
    stamper.noteProposed(wallClock, in: raft.term)
  }

  // MARK: To the leader

  /// Sends payloads to the leader, which takes them in this term only.
  private func forward(_ payloads: [Payload], named name: ProposalBlockName? = nil) {
    forwarder.send(payloads, named: name, to: raft.leader, in: raft.term, tick: tickCount)
  }

  /// Reports that a new stream of messages to a peer is open. What was sent on the previous stream may
  /// be lost.
  package func peerConnected(_ peer: MemberID) {
    status.peerConnections += 1
    if raft.leader == peer { reviewSent() }
  }

  /// Proposes an empty block if earlier blocks have no response: its acceptance shows whether they are lost. Called
  /// periodically, since the streams and the leader drop proposals when they are overloaded.
  func reviewSent() {
    guard raft.leader != .none, forwarder.sent.term == raft.term, forwarder.sent.haveUnknownOutcome
    else {
      return
    }
    forward([])
  }

  // MARK: Other members' proposals

  /// Handles the proposals that a peer has forwarded, or the leader's response to this member's own.
  func receiveProposals(_ message: RaftMessage) {
    guard message.to == configuration.memberID, message.from != configuration.memberID,
      let proposal = message.proposal, let block = proposal.block
    else { return }
    // A proposal of another term is settled by the first entry of a later one.
    guard proposal.term == raft.term else { return }
    let name = ProposalBlockName(block)
    let isOwn: Bool = proposal.epoch == configuration.epoch
    switch proposal.content {
    case .request:
      guard
        forwarder.serials.admit(proposal, from: message.from)
          || InjectedBug.proposalsTakenTwice.isOn
      else { return }
      take(message.entries, from: ForwardedRequest(sender: message.from, message: proposal))
    case .accepted(let lastIndex):
      let awaited: LogIndex = InjectedBug.lossReportedEarly.isOn ? .zero : lastIndex
      if isOwn { forwarder.sent.noteAccepted(name, lastIndex: awaited) }
    case .refused(let reason, let handles):
      guard isOwn, let error = UInt8(exactly: reason).flatMap(RequestError.init(rawValue:)),
        forwarder.sent.noteRefused(name)
      else { return }
      refuse(handles.map { RequestHandle(rawValue: $0) }, error)
    }
  }

  /// Proposes another member's block: one change of the membership, or any number of operations.
  private func take(_ entries: [Entry], from origin: ForwardedRequest) {
    guard raft.role == .leader else { return }
    if case .configuration(let change) = entries.first?.payload {
      guard entries.count == 1, let asked = MembershipChange(change) else { return }
      return propose(asked, change.context, from: origin)
    }
    var block = ProposalForwarder.Held(requests: [], byteCount: 0, origin: origin, tick: tickCount)
    block.requests.reserveCapacity(entries.count)
    for entry in entries {
      guard case .normal(let request) = entry.payload,
        request.withUnsafeBytes(InternalRequest.mayBeForwarded)
      else { return }
      block.requests.append(request)
      block.byteCount += entry.size
    }
    propose(block, isUrgent: entries.isEmpty)
  }

  private func respond(to request: ForwardedRequest, _ content: ProposalMessage.Content) {
    forwarder.outgoing.append(request.response(content, from: configuration.memberID))
  }

  // MARK: Lost proposals

  /// Reports lost proposals: once an entry of a new term is applied, proposals of earlier terms that
  /// have no response will never be applied. Neither will those that this term's leader has not received.
  func noteLostProposals(into output: inout ReplicaOutput) {
    output.proposalsNotDone = forwarder.takeProposed(before: applied.term)
    let skipped: [ProposalBlockName] = forwarder.sent.takeLost(applied: applied)
    if !skipped.isEmpty { output.proposalsNotDone += skipped }
  }
}

extension ProposalForwarder.Held {
  fileprivate var payloads: [Payload] {
    guard let change else { return requests.map { .normal($0) } }
    return [.configuration(change.confChange(context: requests[0]))]
  }
}
