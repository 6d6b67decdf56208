import MartletBase
import MartletLog
import MartletMVCC
package import MartletRaft
package import MartletStorage

/// Runs the turns of a replica, and carries out their output in the order that keeps the replica's guarantees.
/// A member and the simulator run the same driver, with their own `ReplicaEffects` and `ReplicaResults`.
///
/// The owner hands the inputs to `machine`, then calls `takeTurn`.
package final class ReplicaDriver {
  package let machine: ReplicaMachine
  private var readWaiters = LinearizableReadWaiters()
  /// Those who wait until the store's file holds everything up to an index, in the order of the indexes.
  private var flushWaiters: [(index: LogIndex, body: (Result<Void, FlushError>) -> Void)] = []
  /// Who waits in `finish` for the log to be applied, and the tick at which that wait ends in any case.
  private var finisher: (deadline: UInt64, body: (Result<Void, FlushError>) -> Void)?

  package init(_ machine: ReplicaMachine) {
    self.machine = machine
  }

  /// Runs one turn, which does everything that the inputs so far allow.
  /// See `ReplicaMachine.turn` for `isInline`.
  package func takeTurn(
    _ effects: some ReplicaEffects,
    results: some ReplicaResults,
    isInline: Bool = false
  ) {
    let output = machine.turn(isInline: isInline)
    carryOut(output, effects, results)
    effects.publish(machine)
    for (loop, queue) in machine.replies.enumerated() where !queue.isEmpty {
      results.deliver(queue.take(), to: loop)
    }
    if !output.proposalsNotDone.isEmpty || !output.proposalsUnknown.isEmpty {
      results.deliver(notDone: output.proposalsNotDone, unknown: output.proposalsUnknown)
    }
    finishIfDue()
    flushForWaiters(effects)
  }

  private func carryOut(
    _ output: ReplicaOutput,
    _ effects: some ReplicaEffects,
    _ results: some ReplicaResults
  ) {
    // Messages leave before the write, so that the followers' disks work at the same time as this one's.
    if !output.messages.isEmpty { effects.send(output.messages) }
    for write in output.writes { effects.log(.write(write)) }
    if let mark = output.release { effects.log(.release(mark)) }
    for block in output.events { results.deliver(block) }
    if let flush = output.flush { effects.flush(flush) }
    if let mark = output.installed {
      effects.noteInstalled(mark)
      results.markGap()
    }
    if let failure = output.failure { effects.noteFailure(failure) }
    if let corruption = output.corruption { effects.noteCorruption(corruption) }
    if output.hasFinishedRepair { effects.noteRepairFinished() }
    if output.hasCompaction { effects.compact() }
    if let completion = output.autoCompaction { effects.noteAutoCompaction(completion) }
    if !output.readyReads.isEmpty || !output.lostReads.isEmpty {
      results.deliver(ready: output.readyReads, lost: output.lostReads)
      readWaiters.answer(ready: output.readyReads, lost: output.lostReads)
    }
  }

  // MARK: The store

  /// Notes what has become of the work on the store.
  package func receive(_ report: StoreQueue.Report) {
    switch report {
    case .flushed(let mark): machine.flushed(to: mark)
    case .flushFailed(let error):
      if case .diskFull = error { machine.flushFailedForSpace() }
      endFlushes(.failure(.storage(error)))
    case .compacted(let revision): machine.compacted(to: revision)
    case .compactionFailed: machine.compactionFailed()
    case .lacksRoom: break
    }
  }

  /// Flushes everything that has been applied so far. Calls back, in a turn, once all of it is in the store's file, or
  /// with the error when a flush fails.
  package func whenFlushed(_ body: @escaping (Result<Void, FlushError>) -> Void) {
    flushWaiters.append((machine.applied.index, body))
  }

  /// The last step of a graceful stop, which calls back like `whenFlushed`. The only voter first stops proposing and applies
  /// the rest of its log, so that offline tools find everything in the store. It may be called only once.
  package func finish(_ body: @escaping (Result<Void, FlushError>) -> Void) {
    machine.raft.isClosed = machine.confState.voters == [machine.configuration.memberID]
    finisher = (machine.tickCount + UInt64(machine.configuration.patienceTicks), body)
  }

  private func finishIfDue() {
    guard let (deadline, body) = finisher else { return }
    let mayApplyMore =
      machine.raft.isClosed && machine.applied.index < machine.raft.lastIndex
      && !machine.isBroken && !machine.logWrites.isDiskFull
    guard !mayApplyMore || machine.tickCount >= deadline else { return }
    finisher = nil
    whenFlushed(body)
  }

  private func flushForWaiters(_ effects: some ReplicaEffects) {
    guard !flushWaiters.isEmpty else { return }
    guard !machine.isBroken else { return endFlushes(.failure(.stopped)) }
    endFlushes(.success(()), through: machine.retention.stored)
    if !flushWaiters.isEmpty, let flush = machine.seal() { effects.flush(flush) }
  }

  private func endFlushes(
    _ result: Result<Void, FlushError>,
    through last: LogIndex = LogIndex(.max)
  ) {
    let ended = flushWaiters.prefix { $0.index <= last }
    flushWaiters.removeFirst(ended.count)
    for waiter in ended { waiter.body(result) }
  }

  // MARK: Reads

  /// Calls back once everything that any member had acknowledged before is applied here, perhaps at once; with false
  /// when that could not be found out.
  package func whenUpToDate(_ body: @escaping (_ isCurrent: Bool) -> Void) {
    readWaiters.add(machine, awaitsApply: true, body)
  }

  /// Like `whenUpToDate`, but waits only until a quorum has confirmed the leader.
  package func whenLeaderIsConfirmed(_ body: @escaping (_ isConfirmed: Bool) -> Void) {
    readWaiters.add(machine, awaitsApply: false, body)
  }

  /// Calls everybody back who waits for a read or a flush, because the member stops.
  package func stop() {
    readWaiters.endAll()
    finisher.take()?.body(.failure(.stopped))
    // What is not flushed by now is still in the log.
    endFlushes(.failure(.stopped))
  }

  // MARK: Removal

  /// Ticks for which a removed member keeps running, so that others learn of its removal; and the maximum, for one
  /// that still leads.
  private static let removalTicks = 10
  private static let removalTicksMax = 100

  /// Whether this member was removed from the cluster, and everybody has had time to learn of it.
  package var mustStop: Bool {
    let ticks = machine.upkeep.ticksSinceRemoval
    return ticks >= Self.removalTicks
      && (machine.status.role != .leader || ticks >= Self.removalTicksMax)
  }
}

/// Why what was applied could not be written to the store's file.
package enum FlushError: Error {
  case storage(StorageError)
  case stopped
}

/// The effects of a turn on the peers, the disks and the member, in the order of the calls. None of them may wait for a disk: an
/// event loop can run the turn.
package protocol ReplicaEffects {
  func send(_ messages: [RaftMessage])
  /// Queues work for the log's writer, which reports back through `ReplicaMachine.persisted`.
  func log(_ work: LogWork)
  func flush(_ flush: ReplicaOutput.Flush)
  /// A compaction was applied: its revisions have to be removed.
  func compact()
  func noteAutoCompaction(_ completion: CompactionPolicy.Completion)
  func noteInstalled(_ mark: LogMark)
  func noteFailure(_ failure: ReplicaFailure)
  func noteCorruption(_ corruption: ReplicaOutput.Corruption)
  /// See `ReplicaOutput.hasFinishedRepair`. A state that survives a crash only makes the repair finish again.
  func noteRepairFinished()
  /// Called after each turn, before its responses are delivered.
  func publish(_ machine: ReplicaMachine)
}
