package import MartletBase
package import MartletMVCC

/// Receives the responses of a hub. All calls are made on the hub's thread, and none may call the hub before
/// it has returned.
package protocol WatchOutput: AnyObject {
  /// The header of responses, apart from the revision.
  var header: ResponseHeader { get }

  /// About how many bytes the stream takes before its client must read some.
  func bufferBytes(of stream: UInt64) -> Int

  /// Whether the stream takes more data now. It does not when it has ended.
  func isWritable(_ stream: UInt64) -> Bool

  /// Asks for one call of `WatchHub.becameWritable` when the stream, which takes no more data now, does so
  /// again.
  func notifyWhenWritable(_ stream: UInt64)

  /// Sends a response that consists of `head` and `body`. The bytes are valid during the call only.
  func send(_ stream: UInt64, _ head: UnsafeRawBufferPointer, _ body: UnsafeRawBufferPointer)

  /// Sends a response that consists of `head` and a long body, which is passed by reference so that several streams can
  /// share it.
  func send(_ stream: UInt64, _ head: UnsafeRawBufferPointer, shared body: SharedBytes)

  /// The longest response that the stream's client can receive, in bytes.
  func messageBytesMax(of stream: UInt64) -> Int

  /// Begins a response of `length` bytes, which follow through `sendPart`. Nothing else is sent on the stream before the last.
  func beginMessage(_ stream: UInt64, length: Int)

  func sendPart(_ stream: UInt64, _ part: SharedBytes)

  /// Ends a stream that cannot be continued, with an error after which its client resumes the watches. The owner must then
  /// call `WatchHub.closeStream`.
  func abort(_ stream: UInt64, because fault: WatchStreamFault)
}

/// Why a stream ends in the middle of a large revision.
package enum WatchStreamFault: Equatable, Sendable {
  /// The rest of the revision cannot be read.
  case read(StoreError)
  /// Too many responses to the client's requests wait for the end of the revision.
  case tooManyRequests
}

/// The limits of one hub.
package struct WatchLimits: Sendable {
  /// The number of watches of all streams together.
  package var watchesMax = 5_000_000
  /// The memory of all watches, including their keys, in bytes.
  package var watchBytesMax: Int
  /// The same together with `WatchHub.otherWatchBytes`.
  package var sharedWatchBytesMax: Int
  /// Events of several revisions are combined in one response up to this size, in bytes. Those of one
  /// revision are never divided between responses, unless the watch asked for fragments.
  package var responseBytes = 256 << 10
  /// Events are encoded for a watch until they exceed this size, in bytes. Later revisions follow when its
  /// stream takes more data.
  package var writtenBytesMax = 4 << 20
  /// The longest fragment, in bytes, for a watch that asked for fragments. One with a single event may be
  /// longer.
  package var fragmentBytesMax = 1_572_864
  /// From which size on a revision is read and sent in pieces.
  package var revision: RevisionLimits
  /// The size in bytes of such a piece, unless it is a fragment.
  package var pieceBytes: Int = 256 << 10
  /// The bytes of responses without events that may wait for the end of a large revision, besides those of one creation and one
  /// cancellation for each watch of the stream.
  package var deferredBytesMax: Int = 256 << 10
  /// The size in bytes of the recent blocks that are kept for watches that are slightly behind.
  package var recentBytesMax: Int

  package init(memory: MemoryPlan = .unlimited) {
    watchBytesMax = memory.loopWatchBytesMax
    sharedWatchBytesMax = memory.watchBytesMax
    revision = RevisionLimits(memory: memory)
    recentBytesMax = memory.recentEventBytesMax
  }
}

/// A hub's counters, for metrics.
package struct WatchCounts: Sendable, Equatable {
  package var streams = 0
  package var watches = 0
  /// Watches that are behind.
  package var slowWatches = 0
  /// Events sent, each counted once for each watch that it was sent to.
  package var eventsSent = 0

  package init() {}
}

/// A client's request for a new watch. The bytes need to be valid only during the call that takes it.
package struct WatchDemand {
  package var key: UnsafeRawBufferPointer
  package var rangeEnd: UnsafeRawBufferPointer
  package var startRevision: Int64 = 0
  package var watchID: Int64 = 0
  package var noPut = false
  package var noDelete = false
  package var previousPair = false
  package var fragment = false
  package var progressNotify = false

  package init(key: UnsafeRawBufferPointer, rangeEnd: UnsafeRawBufferPointer) {
    self.key = key
    self.rangeEnd = rangeEnd
  }
}
