package import MartletBase

extension RaftNode {
  /// The entries that were last taken from the log for a peer. Peers with the same next index share the
  /// array.
  private struct SharedSlice {
    var after: LogIndex
    var entries: [Entry]
    var bytes: Int
  }

  /// Entries of this size may need longer than a heartbeat interval to arrive. A heartbeat's response therefore does not
  /// suggest that they were lost, and sending more in their place would congest a slow link.
  private static var largeBytesMin: Int { 32 << 10 }

  /// Sends each peer the appends that its state and flow control allow.
  mutating func sendAppends() {
    appendsDue = false
    var shared: SharedSlice?
    for position in peers.progress.indices where peers.progress[position].id != id {
      while sendAppend(to: position, &shared) {}
    }
  }

  /// Sends one message to a peer; returns whether another may follow at once.
  private mutating func sendAppend(to position: Int, _ shared: inout SharedSlice?) -> Bool {
    var progress = peers.progress[position]
    var withEntries = progress.next <= log.lastIndex
    switch progress.state {
    case .snapshot:
      return false
    case .probe:
      if progress.isProbeSent { return false }
    case .replicate:
      withEntries = withEntries && !isWindowFull(progress)
      let news = min(log.settled, progress.next - 1)
      if !withEntries, news <= progress.commitSent, !progress.needsProbe { return false }
    }
    let previous = progress.next - 1
    guard previous >= log.offset, let previousTerm = log.term(at: previous) else {
      sendSnapshot(to: position)
      return false
    }
    var message = RaftMessage(.app, from: id, to: peers.progress[position].id, term: term)
    message.index = previous
    message.logTerm = previousTerm
    message.commit = log.settled
    var bytes = 0
    if withEntries, progress.state == .probe, progress.largeProbe == progress.next {
      // A response for index 0 does not end the probing, so the first entry is needed.
      if previous == .zero {
        message.entries = Array(slice(after: previous, &shared).entries.prefix(1))
      }
    } else if withEntries {
      let slice = slice(after: previous, &shared)
      message.entries = slice.entries
      bytes = slice.bytes
    } else if progress.state == .replicate, !progress.needsProbe {
      message.context = RaftMessage.contextCommitOnly
    }
    let last = previous + UInt64(message.entries.count)
    progress.commitSent = min(log.settled, last)
    progress.needsProbe = false
    if progress.state == .probe {
      progress.isProbeSent = true
      if bytes >= Self.largeBytesMin { progress.largeProbe = progress.next }
    } else if withEntries {
      progress.next = last + 1
      progress.inflights.add(lastIndex: last, bytes: bytes)
    }
    peers.progress[position] = progress
    messages.append(message)
    return progress.state == .replicate && last < log.lastIndex
  }

  /// Compressed entries have a smaller window, because clients wait while a whole one is decompressed.
  private func isWindowFull(_ progress: borrowing Progress) -> Bool {
    let share: Int = log.isPacked(progress.next) ? 8 : 1
    return progress.inflights.isFull(
      messagesMax: configuration.inflightMessagesMax,
      bytesMax: max(configuration.inflightBytesMax / share, 1)
    )
  }

  private func slice(after index: LogIndex, _ shared: inout SharedSlice?) -> SharedSlice {
    if let shared, shared.after == index { return shared }
    let entries = log.slice(
      after: index,
      through: log.lastIndex,
      bytesMax: configuration.messageBytesMax
    )
    var bytes = 0
    for entry in entries { bytes += entry.size }
    let slice = SharedSlice(after: index, entries: entries, bytes: bytes)
    shared = slice
    return slice
  }

  /// Sends the snapshot to a peer that needs entries which are not in memory any more. Without a
  /// suitable snapshot, or when the peer has not been heard from recently, no append is sent until it
  /// answers a heartbeat.
  private mutating func sendSnapshot(to position: Int) {
    if peers.progress[position].state == .replicate { peers.progress[position].becomeProbe() }
    // The first commit may need this peer, which accepts no entry until it has the state with which the log begins.
    let initial: LogMark? =
      log.committed == .zero ? LogMark(index: .zero, term: .zero, confState: confState) : nil
    guard let snapshot = snapshot ?? initial, snapshot.index >= log.offset,
      peers.progress[position].isRecentlyActive
    else {
      if peers.progress[position].isRecentlyActive { isSnapshotMissing = true }
      peers.progress[position].isProbeSent = true
      return
    }
    peers.progress[position].becomeSnapshot(snapshot.index)
    var message = RaftMessage(.snapshot, from: id, to: peers.progress[position].id, term: term)
    message.snapshot = snapshot
    messages.append(message)
  }

  mutating func stepAppendResponse(_ message: borrowing RaftMessage) throws(RaftError) {
    guard role == .leader, let position = peers.position(of: message.from) else { return }
    peers.progress[position].isRecentlyActive = true
    if message.reject {
      var hint = message.rejectHint
      if message.logTerm > .zero {
        (hint, _) = log.agreement(notAbove: min(hint, log.lastIndex), message.logTerm)
      }
      guard peers.progress[position].reject(message.index, hint: hint) else { return }
      if message.index == .zero {
        // All logs agree at index 0, so the peer has rejected the entries because it awaits a snapshot.
        sendSnapshot(to: position)
      } else {
        appendsDue = true
      }
      return
    }
    if message.index > log.lastIndex { throw .beyondLog }
    let isNews = peers.progress[position].acknowledge(message.index)
    let match = peers.progress[position].match
    switch peers.progress[position].state {
    case .probe:
      // Index 0 is the response to a message from an earlier term of this leader, and says nothing about the peer's log.
      if message.index > .zero, match == message.index {
        peers.progress[position].becomeReplicate()
      }
    case .snapshot:
      // The peer's log, by this snapshot or another, reaches the entries that are in memory here.
      if isNews, match >= log.offset { peers.progress[position].becomeReplicate() }
    case .replicate:
      peers.progress[position].inflights.release(through: message.index)
    }
    appendsDue = true
    if isNews {
      advanceCommit()
      if isTransferReady(position) { sendTimeoutNow(to: message.from) }
    }
  }

  mutating func broadcastHeartbeat() {
    heartbeatElapsed = 0
    for peer in peers.progress where peer.id != id {
      messages.append(heartbeat(for: peer))
    }
  }

  func heartbeat(for peer: Progress) -> RaftMessage {
    var message = RaftMessage(.heartbeat, from: id, to: peer.id, term: term)
    // The peer's log may differ from this one beyond `match`.
    message.commit = min(peer.match, log.settled)
    message.logTerm = log.term(at: message.commit) ?? .zero
    message.context = lastReadRound
    message.index = log.applied
    return message
  }

  mutating func stepHeartbeatResponse(_ message: borrowing RaftMessage) {
    guard role == .leader, let position = peers.position(of: message.from) else { return }
    peers.progress[position].isRecentlyActive = true
    peers.progress[position].isProbeSent = false
    peers.progress[position].heartbeatResponses += 1
    peers.progress[position].declinesLeadership = message.reject
    switch peers.progress[position].state {
    case .snapshot:
      break
    case .probe:
      appendsDue = true
    case .replicate:
      let progress = peers.progress[position]
      if isWindowFull(progress), progress.inflights.bytes < Self.largeBytesMin {
        peers.progress[position].inflights.releaseFirst()
      }
      if progress.match < log.lastIndex {
        peers.progress[position].needsProbe = true
        appendsDue = true
      }
    }
    confirmReads(message.context, from: position)
  }

  /// Reports that the transport could not deliver to `peer`, so that messages in flight may be lost.
  package mutating func reportUnreachable(_ peer: MemberID) {
    guard role == .leader, let position = peers.position(of: peer) else { return }
    if peers.progress[position].state == .replicate { peers.progress[position].becomeProbe() }
  }

  /// Reports that the snapshot for `peer` was delivered or has failed. Must follow every `.snapshot`
  /// message, since the peer gets no entries in between.
  package mutating func reportSnapshot(_ peer: MemberID, success: Bool) {
    guard role == .leader, let position = peers.position(of: peer),
      case .snapshot = peers.progress[position].state
    else { return }
    peers.progress[position].becomeProbe(hasSnapshot: success)
    // Send no appends before the peer acknowledges the snapshot or answers a heartbeat.
    peers.progress[position].isProbeSent = true
  }
}
