import MartletBase
import MartletMVCC
import MartletRaft

// The first leader of a restored cluster raises the revision; see `RevisionRaise`.
extension ReplicaMachine {
  /// Whether this member may propose or forward requests. No member serves before its client URLs are in the log, so clients
  /// first see a restored cluster after its leader has raised the revision.
  @inline(__always)
  var acceptsRequests: Bool { hasMinimumLevel && unraisedRevision == nil }

  /// The revision that this leader has yet to leave behind. An alarm would make the compaction fail.
  @inline(__always)
  private var unraisedRevision: Revision? {
    guard let used = tables.usedRevision, store.compactedRevision <= used, raft.role == .leader,
      !alarms.hasCorruption
    else { return nil }
    return max(used, store.currentRevision)
  }

  func raiseRevisionIfDue() {
    guard let highest = unraisedRevision, hasMinimumLevel, applied.term == raft.term,
      raiseTerm != raft.term
    else { return }
    var batch = ProposalBatch(epoch: configuration.epoch, capacity: 128)
    for (operation, request) in RevisionRaise.requests(beyond: highest, at: wallClock) {
      request.withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    }
    guard (try? raft.propose(ProposalBatch.requests(in: batch.take()))) != nil else { return }
    raiseTerm = raft.term
  }
}
