package import MartletBase

/// Encodes the events that one watch gets of a large revision, piece by piece. A piece consists of whole events, as fields of a
/// `WatchResponse`.
///
/// `Sendable` because it is handed over between an event loop and the reader pool; only one thread may use it at a time.
package final class EventPieces: @unchecked Sendable {
  /// How the pieces are sent.
  package enum Framing: Sendable, Equatable {
    /// Each piece is a message.
    case fragments
    /// All pieces together are one message, whose events may have at most this size.
    case message(bytesMax: Int)
  }

  package struct Piece: Sendable {
    /// Empty only if no event at all is selected.
    package let bytes: SharedBytes
    package let eventCount: Int
    package let isLast: Bool
    /// The length of all pieces together. Only the first of several pieces of one message has it.
    package let totalBytes: Int?
  }

  /// The result of one step. Further steps follow `pending`, and a piece that is not the last.
  package enum Outcome: Sendable {
    case pending
    case piece(Piece)
    /// The events do not fit into one message. No piece was made.
    case oversized
    /// `.corrupt`, `.unreadable`, or `.compacted` if the pin was revoked or a snapshot was installed.
    case failed(StoreError)
  }

  private let store: Store
  private let framing: Framing
  private let pieceBytes: Int
  private var cursor: EventCursor
  /// The piece that is being made.
  private var piece = ByteWriter(capacity: 256)
  private var eventCount: Int = 0
  private var isFirstPiece: Bool = true
  /// Goes through the events after the first piece, which waits meanwhile for the length of its message.
  private var measuringCursor: EventCursor?
  private var totalBytes: Int = 0

  private static let batchBytesMax: Int = 64 << 10

  /// A piece exceeds `pieceBytes` only if it has a single event.
  package init(_ selection: EventSelection, of store: Store, framing: Framing, pieceBytes: Int) {
    self.store = store
    self.framing = framing
    self.pieceBytes = pieceBytes
    cursor = EventCursor(selection, batchBytes: min(pieceBytes, Self.batchBytesMax))
  }

  /// Does one step, which takes milliseconds unless it waits for the disk. Any thread, with a reader of its own.
  package func next(reader: StoreReader) -> Outcome {
    do throws(StoreError) {
      if let measuring = measuringCursor.take() { return try measure(from: measuring, reader) }
      return try fill(reader)
    } catch {
      return .failed(error)
    }
  }

  private func fill(_ reader: StoreReader) throws(StoreError) -> Outcome {
    let stop: EventCursor.Stop = try cursor.advance(store, reader) { frame, previous in
      let bytes: Int = frame.fieldLength(withPrevious: previous)
      guard eventCount == 0 || piece.count + bytes <= pieceBytes else { return false }
      frame.appendField(withPrevious: previous, to: &piece)
      eventCount += 1
      return true
    }
    switch stop {
    case .paused:
      return .pending
    case .finished:
      return takePiece(isLast: true)
    case .refused:
      guard isFirstPiece, framing != .fragments else { return takePiece(isLast: false) }
      totalBytes = piece.count
      return try measure(from: cursor, reader)
    }
  }

  private func measure(
    from start: EventCursor,
    _ reader: StoreReader
  ) throws(StoreError) -> Outcome {
    var measuring: EventCursor = start
    let stop: EventCursor.Stop = try measuring.advance(store, reader) { frame, previous in
      totalBytes += frame.fieldLength(withPrevious: previous)
      return true
    }
    if case .message(let bytesMax) = framing, totalBytes > bytesMax { return .oversized }
    if stop == .finished { return takePiece(isLast: false, totalBytes: totalBytes) }
    measuringCursor = measuring
    return .pending
  }

  private func takePiece(isLast: Bool, totalBytes: Int? = nil) -> Outcome {
    let bytes = SharedBytes(piece.takeBlock())
    let made = Piece(bytes: bytes, eventCount: eventCount, isLast: isLast, totalBytes: totalBytes)
    eventCount = 0
    isFirstPiece = false
    return .piece(made)
  }
}
