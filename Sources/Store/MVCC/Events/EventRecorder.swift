import MartletBase

/// Collects the events of the store's batches while anybody watches, and hands them over in blocks. Apply thread.
///
/// Watches read from the store what it has not recorded: they notice the gap before the next block.
struct EventRecorder: ~Copyable {
  /// Events are handed over early when they reach this size.
  private static let blockBytes: Int = 256 << 10
  /// The size of a delete event with a short key, including its frame.
  private static let deleteEventBytes: Int = 64

  private var isRecording: Bool = false
  /// Invariant: while `isRecording` and between batches, it has every event after revision `after`.
  private var pending: EventWriter
  private var after: Int64 = 0
  /// Whether watches have yet to learn that events up to `after` were not recorded.
  private var hasGap: Bool = false

  /// A batch whose events exceed `bytesMax` is not recorded.
  init(bytesMax: Int) {
    pending = EventWriter(bytesMax: bytesMax)
  }

  /// Whether the events are worth handing over before the end of the turn.
  var hasManyEvents: Bool { pending.byteCount >= Self.blockBytes }

  @inline(__always)
  mutating func beginBatch(after revision: Int64, isWatched: Bool) {
    guard isWatched != isRecording else { return }
    // All current subscribers began after the events that were recorded for earlier ones.
    restart(after: revision)
    isRecording = isWatched
  }

  @inline(__always)
  mutating func record(
    _ revision: ChangeRevision,
    isTombstone: Bool,
    encoded: UnsafeRawBufferPointer
  ) {
    guard isRecording else { return }
    assert(revision.main > after, "revision \(revision.main) was handed over already")
    pending.append(revision, isTombstone: isTombstone, encoded: encoded)
  }

  /// Stops recording for the rest of the batch if the events would exceed their limit with `count` more deletions.
  mutating func limit(addingDeletions count: Int) {
    guard isRecording, pending.byteCount + count * Self.deleteEventBytes > pending.bytesMax
    else { return }
    isRecording = false
    pending = EventWriter(bytesMax: pending.bytesMax)
  }

  /// A batch has subscribers but no events if the first one began during a pause, or if the events exceeded their limit. The
  /// next block then begins after the batch.
  @inline(__always)
  mutating func endBatch(through revision: Int64, isWatched: @autoclosure () -> Bool) {
    limit(addingDeletions: 0)
    guard !isRecording else { return }
    beginBatch(after: revision, isWatched: isWatched())
    hasGap = isRecording
  }

  /// The events since the last call, up to the store's newest revision; nil if watches have nothing to learn.
  @inline(__always)
  mutating func take(through revision: Int64) -> EventBlock? {
    assert(!isRecording || revision >= after, "events begin after the newest revision \(revision)")
    guard isRecording, revision > after || hasGap else { return nil }
    hasGap = false
    let block: EventBlock = pending.take(after: after, through: revision)
    after = revision
    return block
  }

  /// Discards the events, so that the next block begins after `revision`.
  mutating func restart(after revision: Int64) {
    pending.removeAll()
    after = revision
  }
}

extension Store {
  /// See `EventRecorder.hasManyEvents`. Apply thread.
  package var hasManyEvents: Bool { events.hasManyEvents }

  /// The events of all batches since the last call; nil when there are none. Apply thread, between batches.
  package func takeEvents() -> EventBlock? { events.take(through: current) }
}
