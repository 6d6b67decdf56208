import MartletBase
import MartletLease
import MartletProto
import MartletReplica

// The part of an event loop that drives `PendingProposals`, as `ProposalSender` does in a server.
extension SimulatedMember {
  /// The proposal has no response.
  func proposeOwn(_ operation: ReplicatedOperation, _ request: some MartletProto.Message) {
    var batch = ProposalBatch(epoch: epoch, capacity: 64)
    request.encoded().withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    let block: ByteBlock = batch.take()
    later(0) { $0.machine.receive(proposals: block, isUrgent: true) }
  }

  func propose(_ operation: ReplicatedOperation, _ request: [UInt8], call: UInt64) {
    var batch = ProposalBatch(epoch: epoch, capacity: 64)
    let handle = RequestHandle(loop: 0, call: call)
    let proposer = simulation.originPlan?.proposer(of: call)
    request.withUnsafeBytes {
      batch.append(operation, handle: handle, request: $0, proposer: proposer)
    }
    propose(batch.take(), operation, call: call)
  }

  /// Proposes a block with one request: an operation, or, if that is nil, a membership change.
  func propose(_ block: ByteBlock, _ operation: ReplicatedOperation?, call: UInt64) {
    if streams[call] == nil { waiting[call] = operation == .compaction }
    submissions.append(
      pending.add(block, count: 1, isMembership: operation == nil, now: machine.now)
    )
    submit()
  }

  private func submit() {
    for submission in exchange(&submissions, with: []) {
      if submission.isMembership {
        machine.receive(membership: submission.block, named: submission.name)
      } else {
        machine.receive(proposals: submission.block, named: submission.name)
      }
    }
  }

  private func state(of call: UInt64) -> PendingProposals.CallState {
    if let stream = streams[call] { return stream.renewals.awaitsCheckpoint ? .streaming : .closed }
    return waiting[call] != nil && simulation.calls[call] != nil ? .waiting : .closed
  }

  func take(_ answers: ByteBlock) {
    pending.noteWaitingCompactions(in: answers)
    var count = 0
    ReplyQueue.forEachAnswer(in: answers) { call, answer in
      count += 1
      attempt {
        if simulation.oracle.streams.contains(call) {
          streams[call]?.checkpointEnded(answer)
        } else {
          waiting[call] = nil
          try simulation.answered(call, answer, by: self)
        }
      }
    }
    if machine.status.readsAreLocal { return pending.noteAnswered(count, isOpen: nil) }
    pending.noteAnswered(count) { self.state(of: $0) != .closed }
  }

  /// Proposes again what the replica has reported as lost. If it was not lost, the oracle finds it in the log
  /// twice.
  func retry(through sequence: UInt64) throws {
    let retry = pending.retry(through: sequence) { state(of: $0) }
    for call in retry.failed { fail(call) }
    // The client has given up, and its proposal must never be applied. A compaction may have been.
    for call in retry.closed where waiting.removeValue(forKey: call) == false {
      try simulation.oracle.noteRefused(call)
    }
    guard !retry.submissions.isEmpty else { return }
    simulation.note("proposes again", node, sequence, UInt64(retry.submissions.count))
    simulation.count(.repeatedBlocks, retry.submissions.count)
    submissions += retry.submissions
    later(simulation.linkDelay) { $0.submit() }
  }

  func endOverdueCalls() {
    for (call, _) in pending.takeOverdue(now: machine.now) where state(of: call) != .closed {
      fail(call)
    }
  }

  private func fail(_ call: UInt64) {
    if let stream = streams[call] { return stream.close() }
    waiting[call] = nil
    simulation.reply(call, .unknown)
  }
}
