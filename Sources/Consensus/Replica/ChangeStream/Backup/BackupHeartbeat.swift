package import MartletBase

/// Decides from a reader's listings whether a history is still being written. The leader of
/// an idle cluster commits and uploads an entry without effect every `interval`.
package struct BackupHeartbeat: Sendable {
  package static let interval: Duration = .seconds(30)
  /// Allows for a restart of the leader just before a heartbeat, and for the reader's poll.
  package static let silenceMax: Duration = .seconds(75)

  private var end = LogIndex.zero
  private var lastListing: Duration?
  /// How long the history had not grown at the last listing.
  package private(set) var silence: Duration = .zero

  package init() {}

  /// Notes a listing whose newest object ends at `index` and `time`. The writer's clock may differ from `now`, so the age of
  /// a new object is limited to the time since the previous listing, which lacked it.
  package mutating func noteListing(
    endingAt index: LogIndex,
    time: Timestamp,
    now: Timestamp,
    monotonic: Duration
  ) {
    let age: Duration = max(.milliseconds(now.milliseconds - time.milliseconds), .zero)
    let elapsed: Duration = lastListing.map { monotonic - $0 } ?? age
    silence = index > end ? min(age, elapsed) : silence + elapsed
    end = max(end, index)
    lastListing = monotonic
  }
}
