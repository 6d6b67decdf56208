import MartletBase
import MartletInjection
import MartletLease
import MartletRaft

extension ReplicaMachine {
  /// Traps if the caller is a closure that a turn has called, such as `whileApplying`.
  @inline(__always)
  func checkBetweenTurns() {
    precondition(!isInTurn, "the replica was re-entered during a turn")
  }

  /// Does nothing in a release build. An injected bug is left to the simulator's checks.
  @inline(__always)
  func assertInvariants() {
    assert(InjectedBug.isAnyOn || findFault() == nil, findFault() ?? "")
    assert(leases.findFault(countMax: 128) == nil, leases.findFault() ?? "")
  }

  /// Describes an invariant of the replica or one of its parts that is broken after a turn; nil if there is none. Debug builds
  /// and the simulator check it.
  package func findFault() -> String? {
    guard !isBroken else { return nil }
    if let fault = raft.findFault() { return fault }
    let mark: LogMark = applied
    guard retention.stored <= flushes.sealed.index, flushes.sealed.index <= mark.index,
      mark.index == raft.applied, mark.index == status.applied
    else {
      return
        "entry \(retention.stored) is stored, \(flushes.sealed.index) sealed and \(mark.index) "
        + "applied, but Raft has \(raft.applied) and the status \(status.applied)"
    }
    if raft.term(at: mark.index) != mark.term || raft.confState != mark.confState {
      return "Raft has another term or membership than \(mark)"
    }
    if !raft.hasReady,
      status.role != raft.role || status.leader != raft.leader || status.term != raft.term
    {
      return "the status has an outdated role, leader or term"
    }
    if let term = leaseMaintenance.term,
      status.role != .leader || term != status.term || term != mark.term
    {
      return "a member that is not the established leader of term \(term) expires leases"
    }
    if status.readsAreLocal, !isAlone { return "a member that is not alone reads without a quorum" }
    if raft.repairStatus != nil, !status.isCorrupt { return "a member under repair serves" }
    if let fault = committed.findFault() { return fault }
    if let fault = forwarder.findFault() { return fault }
    if let fault = logWrites.findFault() { return fault }
    if let fault = reads.findFault(applied: mark.index) { return fault }
    return retention.findFault(applied: mark.index, firstInLog: raft.firstIndex)
  }
}
