import MartletBase
package import MartletMVCC

/// The sending of one large revision to one watch, in pieces.
///
/// `Sendable` so that another thread can call `run`. The variables belong to the hub's thread.
package final class RevisionTransfer: @unchecked Sendable {
  package let revision: Int64
  /// The token that names the stream for the output.
  package let token: UInt64
  /// Whether the pieces contain previous pairs, which are usually not in memory.
  package let readsPreviousPairs: Bool
  let isFragmented: Bool
  /// The index of the stream in `WatchTable.streams`, unless it was closed.
  let stream: Int32
  /// The watch, or `noIndex` once it was removed.
  var slot: Int32
  /// What precedes the events. All fragments have the same, because etcd's client keeps the first one's header.
  var head: [UInt8] = []
  /// Whether a step waits for its turn or is running.
  var isDue: Bool = false
  /// Whether a piece was sent.
  var hasBegun: Bool = false
  /// The bytes that are missing from the message that has begun.
  var unsentBytes: Int = 0
  private let pieces: EventPieces

  init(_ pieces: EventPieces, of revision: Int64, to watcher: Watcher, slot: Int32) {
    self.pieces = pieces
    self.revision = revision
    self.slot = slot
    token = watcher.token
    stream = watcher.stream
    readsPreviousPairs = watcher.flags.contains(.previousPair)
    isFragmented = watcher.flags.contains(.fragment)
  }

  /// Whether a piece agrees with the length that its message has announced. Otherwise the store has changed since.
  func fits(_ piece: EventPieces.Piece) -> Bool {
    guard unsentBytes > 0 else { return true }
    return piece.isLast ? piece.bytes.count == unsentBytes : piece.bytes.count < unsentBytes
  }

  /// Does the step for which `WatchHub.nextTransfer` has returned the transfer. Any thread, with a reader of its own.
  package func run(reader: StoreReader) -> EventPieces.Outcome {
    pieces.next(reader: reader)
  }
}
