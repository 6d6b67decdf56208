package import MartletThreads

/// Chooses the length of a snapshot's blobs. Long ones cost both sides less CPU time, but need more memory and delay a
/// slow client's progress reports, so a client gets them only while it keeps up.
package struct SnapshotPace {
  package static let shortBlobBytes: Int = 256 << 10
  /// As JSON, the message stays below 1 MiB, which is a common limit of WebSocket clients.
  package static let longBlobBytes: Int = 752 << 10
  /// A client is fast when it has taken this many blobs without a pause, which is more than its buffers hold.
  private static let promptBlobsMin: Int = 64
  private static let pause: Duration = .milliseconds(100)

  private var promptBlobCount: Int = 0
  private var deadline: MonotonicTime = MonotonicTime(nanoseconds: 0)

  package init() {}

  package var isFast: Bool { promptBlobCount >= Self.promptBlobsMin }

  /// The length of the blob that is made at `now`.
  package mutating func nextBlobBytes(at now: MonotonicTime, hasSpareMemory: Bool) -> Int {
    promptBlobCount = hasSpareMemory && now < deadline ? promptBlobCount + 1 : 0
    deadline = now.advanced(by: Self.pause)
    return isFast ? Self.longBlobBytes : Self.shortBlobBytes
  }
}
