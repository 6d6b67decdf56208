package import MartletBase

extension RaftNode {
  private var hardState: HardState { HardState(term: term, vote: vote, commit: log.committed) }

  private var softState: SoftState { SoftState(leader: leader, role: role) }

  /// Whether `ready()` has something to hand out.
  package var hasReady: Bool {
    !messages.isEmpty || !messagesAfterPersist.isEmpty
      || log.handedOut < log.lastIndex || snapshotToInstall != nil
      || (installing == nil && log.applying < log.applicable)
      || appendsDue || canStartReads || !readStates.isEmpty
      || hardState != handedHardState || softState != handedSoftState
  }

  /// Returns the work that has come up since the last call. Nothing is returned twice.
  package mutating func ready() -> Ready {
    sequence += 1
    var ready = Ready(sequence: sequence)
    startReads()
    if appendsDue { sendAppends() }
    takeWrite(into: &ready)
    if !messages.isEmpty { swap(&ready.messages, &messages) }
    if !messagesAfterPersist.isEmpty { swap(&ready.messagesAfterPersist, &messagesAfterPersist) }
    if !readStates.isEmpty { swap(&ready.readStates, &readStates) }
    if installing == nil {
      ready.committedEntries = log.takeApplicable(bytesMax: configuration.committedBytesMax)
    }
    if softState != handedSoftState {
      handedSoftState = softState
      ready.softState = softState
    }
    assertInvariants()
    return ready
  }

  // Inlined, so that `ready` need not copy its result.
  @inline(__always)
  private mutating func takeWrite(into ready: inout Ready) {
    if snapshotToInstall != nil { ready.snapshotToInstall = snapshotToInstall.take() }
    if log.handedOut < log.lastIndex || ready.replacesLog {
      ready.entriesToAppend = log.handOut(sequence: sequence)
      ready.mustSync = true
    }
    let hardState = hardState
    if hardState != handedHardState {
      if hardState.term != handedHardState.term || hardState.vote != handedHardState.vote {
        ready.mustSync = true
      }
      if log.handOutCommit(sequence: sequence) { ready.mustSync = true }
      handedHardState = hardState
      ready.hardState = hardState
    }
    if ownVote == .cast { ownVote = .handedOut(sequence) }
  }

  /// Reports that the writes of the Ready with this number, and of all before it, are durable.
  ///
  /// Durability is tracked by these numbers and not by log index, so that an entry which was replaced
  /// while its write was under way is not mistaken for its replacement.
  package mutating func persisted(through sequence: UInt64) {
    precondition(sequence <= self.sequence, "persisted \(sequence), handed out \(self.sequence)")
    let settled = log.settled
    log.persisted(through: sequence)
    if role == .leader {
      if log.settled > settled { appendsDue = true }
      guard let own = peers.position(of: id) else { return }
      if peers.progress[own].acknowledge(log.durable) { advanceCommit() }
    } else if case .handedOut(let voteSequence) = ownVote, voteSequence <= sequence {
      ownVote = .none
      record(id, granted: true)
    }
  }

  /// Reports that the state machine has applied everything through `index`.
  package mutating func applied(through index: LogIndex) {
    log.applied(through: index)
    takeOverIfDue()
  }

  /// Reports that the snapshot at `index` is installed in the state machine.
  package mutating func snapshotInstalled(at index: LogIndex) {
    guard let metadata = installing, metadata.index == index else { return }
    precondition(snapshotToInstall == nil, "installed a snapshot that was not handed out")
    log.installed(at: index)
    snapshot = metadata
    installing = nil
  }

  /// Reports a snapshot that the owner can send to peers. To be called before `compact`; otherwise
  /// peers that need compacted entries have to wait.
  package mutating func snapshotAvailable(_ metadata: LogMark) {
    precondition(metadata.index <= log.applied)
    if let snapshot, snapshot.index > metadata.index { return }
    snapshot = metadata
    if role == .leader { appendsDue = true }
  }

  /// Returns whether, since the last call, a peer was found that needs a newer snapshot than
  /// `snapshotAvailable` has reported.
  package mutating func takeSnapshotNeeded() -> Bool {
    defer { isSnapshotMissing = false }
    return isSnapshotMissing && role == .leader
  }

  /// Drops entries through `index` from memory; they must be applied.
  /// Returns the size of the dropped entries.
  @discardableResult
  package mutating func compact(through index: LogIndex) -> Int {
    log.compact(through: index)
  }

  /// Like `compact(through:)`, but stops as soon as `bytes` have been dropped.
  package mutating func compact(toward index: LogIndex, bytes: Int) -> Int {
    var dropped: Int = 0
    while dropped < bytes, log.offset < index { dropped += log.compact(through: log.offset + 1) }
    return dropped
  }

  /// Compresses about `bytes` more of the entries through `index`, which must be applied. That changes only the memory that they take
  /// and the time to send them.
  package mutating func pack(toward index: LogIndex, bytes: Int) {
    // A message seldom begins or ends with a run, so the runs are smaller than messages.
    let runBytes: Int = configuration.messageBytesMax / 4
    var rest: Int = bytes
    while rest > 0, case let packed = log.pack(through: index, runBytes: runBytes), packed > 0 {
      rest -= packed
    }
  }
}
