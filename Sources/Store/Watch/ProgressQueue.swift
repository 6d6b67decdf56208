import MartletBase
import MartletMVCC

/// The streams that wait for the response to a progress request, and the schedule of progress notifications.
struct ProgressQueue {
  /// Invariant: these are the streams with `isWaiting`, and they include every stream with a `progressTarget`.
  fileprivate private(set) var waiters: [WatchStream] = []
  /// The part of the notification interval that was served last. Invariant: within `0..<WatchHub.phaseCount`.
  private(set) var phase: Int = 0

  fileprivate mutating func add(_ stream: WatchStream) {
    assert(stream.progressTarget != nil, "stream \(stream.token) waits without a request")
    guard !stream.isWaiting else { return }
    stream.isWaiting = true
    waiters.append(stream)
  }

  /// Removes the streams that have got their response, or have ended.
  mutating func removeAnswered() {
    for stream in waiters { stream.isWaiting = stream.progressTarget != nil }
    waiters.removeAll { !$0.isWaiting }
  }

  fileprivate mutating func advancePhase() {
    phase = (phase + 1) % WatchHub.phaseCount
  }
}

// Progress responses, which say that all events up to a revision were sent.
extension WatchHub {
  /// Responds that all events up to at least the store's current revision were sent on the stream:
  /// at once if that is true, otherwise as soon as it is.
  package func requestProgress(on stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    stream.progressTarget = store.currentRevision.rawValue
    answerProgress(stream)
    if stream.progressTarget != nil { progress.add(stream) }
  }

  /// Responds to a pending progress request if all events up to its revision were sent.
  func answerProgress(_ stream: WatchStream) {
    guard let target = stream.progressTarget else { return }
    guard isWritable(stream) else { return awaitWritable(stream) }
    guard isSynced(stream, at: target) else { return }
    stream.progressTarget = nil
    announce(delivered, on: stream) { $0.append(field: 2, varint: Self.noWatchID) }
  }

  func answerAllProgress() {
    guard !progress.waiters.isEmpty else { return }
    for stream in progress.waiters { answerProgress(stream) }
    progress.removeAnswered()
  }

  /// Whether `delivered` has reached `target`, everything up to `delivered` was sent to all watches of the
  /// stream, and none of them begins later.
  private func isSynced(_ stream: WatchStream, at target: Int64) -> Bool {
    guard stream.unsyncedCount == 0, delivered >= max(target, stream.announced) else {
      return false
    }
    guard stream.hasFuture else { return true }
    var slot = stream.head
    while slot != noIndex {
      if isFuture(slot) { return false }
      slot = table[slot].streamNext
    }
    stream.hasFuture = false
    return true
  }

  private func isFuture(_ slot: Int32) -> Bool {
    table[slot].flags.contains(.future) && table[slot].next > delivered
  }

  /// Sends progress notifications to the watches that requested them and were sent nothing for an
  /// interval. Must be called `phaseCount` times per interval, evenly spaced; each stream is served
  /// by one of these calls.
  package func notifyIdle() {
    progress.advancePhase()
    for case let stream? in table.streams
    where stream.phase == progress.phase && stream.notifyCount > 0 {
      notifyIdle(stream)
    }
  }

  private func notifyIdle(_ stream: WatchStream) {
    let canNotify = isWritable(stream) && delivered >= stream.announced
    var slot = stream.head
    while slot != noIndex {
      let flags = table[slot].flags
      if flags.contains(.progressNotify) {
        table[slot].flags.remove(.busy)
        if canNotify, flags.isDisjoint(with: [.busy, .unsynced]), !isFuture(slot) {
          let id = table[slot].id
          announce(delivered, on: stream) { $0.append(field: 2, varint: id) }
        }
      }
      slot = table[slot].streamNext
    }
  }
}
