import MartletBase

extension RaftNode {
  /// Handles an append from the leader. Without entries it asks whether the logs agree, or brings a new
  /// commit index.
  mutating func stepAppend(_ message: borrowing RaftMessage) throws(RaftError) {
    var answer = RaftMessage(.appResp, from: id, to: message.from, term: term)
    if message.index < log.committed {
      // `checkHistory` has compared the entries with the committed ones.
      answer.index = log.committed
    } else if !awaitsSnapshot, log.term(at: message.index) == message.logTerm {
      try log.merge(message.entries)
      let matched = message.index + UInt64(message.entries.count)
      log.commit(through: min(message.commit, matched))
      answer.index = matched
    } else {
      // A hint at the highest index where the logs can agree saves the leader from going back entry by
      // entry.
      let (hint, hintTerm) = log.agreement(
        notAbove: min(message.index, log.lastIndex),
        message.logTerm
      )
      answer.index = message.index
      answer.reject = true
      answer.rejectHint = hint
      answer.logTerm = hintTerm
      // A rejection promises nothing about the log, so it does not wait for the disk.
      messages.append(answer)
      return
    }
    // The appends that brought the entries have their own responses. If one is lost, the leader probes after a heartbeat.
    if message.context == RaftMessage.contextCommitOnly { return }
    messagesAfterPersist.append(answer)
  }

  /// Handles a heartbeat. The answer promises nothing about the log, so it does not wait for the disk.
  mutating func stepHeartbeat(_ message: borrowing RaftMessage) throws(RaftError) {
    // The leader sends only a commit index that this member has acknowledged. Its term is missing if the leader has compacted that entry.
    let known = message.logTerm > .zero ? log.term(at: message.commit) : nil
    if message.commit > log.lastIndex || (known != nil && known != message.logTerm) {
      hasLostEntries = true
      throw .beyondLog
    }
    log.commit(through: message.commit)
    var answer = RaftMessage(.heartbeatResp, from: id, to: message.from, term: term)
    answer.context = message.context
    answer.index = log.applied
    answer.reject = declinesLeadership
    messages.append(answer)
  }

  /// Takes over a snapshot that has arrived, unless the log already holds its entries or this member is
  /// not part of its membership. Only a member that awaits a snapshot takes one at index 0.
  mutating func stepSnapshot(_ message: borrowing RaftMessage) {
    var answer = RaftMessage(.appResp, from: id, to: message.from, term: term)
    defer { messagesAfterPersist.append(answer) }
    guard let snapshot = message.snapshot, snapshot.index > log.committed || awaitsSnapshot else {
      answer.index = log.committed
      return
    }
    if !awaitsSnapshot, log.term(at: snapshot.index) == snapshot.term {
      log.commit(through: snapshot.index)
      answer.index = log.committed
      return
    }
    let state = snapshot.confState
    guard state.voters.contains(id) || state.learners.contains(id) else {
      answer.index = log.committed
      return
    }
    restore(snapshot)
    answer.index = snapshot.index
  }

  /// Replaces the log and the membership by a snapshot, which the next `Ready` installs.
  mutating func restore(_ snapshot: LogMark) {
    if snapshot.index > .zero { log.reset(to: snapshot) }
    awaitsSnapshot = false
    peers.update(snapshot.confState, next: log.lastIndex + 1)
    snapshotToInstall = snapshot
    installing = snapshot
  }

  /// Handles the leader's request that this member take over.
  mutating func stepTimeoutNow(_ message: borrowing RaftMessage) {
    guard role == .follower, message.from == leader, isPromotable, mayLead else { return }
    takeoverDue = true
    takeOverIfDue()
  }

  /// Starts the election that the leader asked for, if that is possible yet. Tried again whenever
  /// entries were applied, since a committed change of the membership must be applied first.
  mutating func takeOverIfDue() {
    if takeoverDue, mayCampaign { campaign(transfer: true) }
  }
}
