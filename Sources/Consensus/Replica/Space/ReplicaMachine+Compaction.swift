package import MartletBase
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft

// Proposes automatic compactions, applies compactions, and responds to them.
extension ReplicaMachine {
  /// Proposes the compaction that `PrefixCompactionPolicy` or `CompactionPolicy` asks for, and reports when it is applied. Called in every turn.
  func compactIfDue(into output: inout ReplicaOutput) {
    updateSpaceRules()
    updateAccount()
    let sharesHistory: Bool = space.store.limitedHistory.file > 0 && tables.featureLevel >= .teams
    if sharesHistory { store.exemptLimitedHistoryFromQuota() }
    guard compactionPolicy != nil || sharesHistory else { return }
    // The flags of a learner or a read replica must not cost the voters their history.
    guard raft.role == .leader || members[configuration.memberID]?.isLearner == false else {
      return
    }
    var seen = CompactionPolicy.Observation(now: now, newest: store.currentRevision)
    seen.compacted = store.compactedRevision
    seen.isRemoving = store.isRemoving
    seen.store = space.store
    seen.memoryBytesMax = space.indexBytesMax
    seen.isNearCeiling = space.memory.isNearCeiling
    seen.isAtCeiling = space.memory.isAtCeiling
    seen.hasLeader = raft.leader != .none
    seen.isLeader = raft.role == .leader
    seen.awaitsFlush = mustWaitToApply
    output.autoCompaction = compactionPolicy?.takeCompletion(seen)
    if sharesHistory, compactPrefixIfDue(seen), case .space = compactionPolicy?.mode { return }
    if let target = compactionPolicy?.target(seen, revisionKeeping: store.revision(keeping:of:)) {
      propose(.compaction, Etcdserverpb.CompactionRequest(revision: target.rawValue).encoded())
    }
  }

  /// Returns whether a prefix is being compacted to free space.
  private func compactPrefixIfDue(_ seen: CompactionPolicy.Observation) -> Bool {
    let decision: PrefixCompactionPolicy.Decision = space.prefixPolicy.decide(seen, store)
    guard case .compact(let prefix, let revision) = decision else { return decision == .wait }
    let request = Etcdserverpb.RangeRequest(
      key: prefix,
      rangeEnd: RangeEnd.ofPrefix(prefix),
      revision: revision.rawValue
    )
    propose(.rangeCompaction, request.encoded())
    return true
  }

  func applyCompaction(_ request: InternalRequest, header: ResponseHeader) {
    guard let view: Etcdserverpb.CompactionRequest.View = decoded(request) else { return }
    var response = ByteWriter(capacity: 64)
    do throws(StoreError) {
      try store.compact(view, header: header, reply: &response)
    } catch {
      return refuse(request.handle, RequestError(error))
    }
    compactions.noteNew()
    if view.physical && request.handle != .none {
      compactions.hold(
        SharedBytes(copying: response.bytes),
        for: request.handle,
        until: Revision(view.revision)
      )
    } else {
      reply(to: request.handle) { $0.append(response.bytes) }
    }
  }

  /// Reports that the removal of compacted revisions has failed, and will be repeated.
  package func compactionFailed() {
    space.hasRemovalFailed = true
  }

  /// Reports that the background work has removed everything that compactions up to `revision` made
  /// obsolete.
  package func compacted(to revision: Revision) {
    space.hasRemovalFailed = false
    let done = compactions.takeResponses(through: revision)
    for compaction in done {
      reply(to: compaction.handle) { reply in
        compaction.response.withUnsafeBytes { reply.append($0) }
      }
    }
    if !done.isEmpty { compactions.announce(to: replies) }
  }
}
