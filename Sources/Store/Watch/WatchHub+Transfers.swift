import DequeModule
import MartletBase
package import MartletMVCC

// Sending large revisions in pieces.
//
// A stream's transfers run one after the other, and its other watches wait for all of them. Nothing can be sent within a message,
// and etcd's client also loses events if another response arrives between two fragments.
extension WatchHub {
  /// Smaller pieces would save little memory, even with many streams.
  private static let pieceBytesMin: Int = 16 << 10
  /// More than the header and the watch's ID of a response take.
  private static let headBytesMax: Int = 64
  /// More than the responses to the creation and the cancellation of a watch take.
  private static let deferredBytesPerWatch: Int = 256

  package static let oversizedReason: String =
    "martlet: the events of one revision do not fit into a message; watch with the option fragment"

  /// Makes a watch wait for its turn to get a large revision. Does nothing if its filters leave no event.
  func beginTransfer(of revision: LargeRevision, _ extent: EventExtent, to slot: Int32) {
    guard let subs = extent.subs(for: table[slot].flags) else { return }
    catchUp.markUnsynced(slot, at: revision.main, in: table)
    let pieces: EventPieces = makePieces(of: revision, subs, for: table[slot])
    let transfer = RevisionTransfer(pieces, of: revision.main, to: table[slot], slot: slot)
    let stream: WatchStream = table.stream(of: slot)
    transfers.add(transfer, to: stream, in: table)
    if stream.transfers.count == 1 { continueTransfers(of: stream) }
  }

  private func makePieces(
    of revision: LargeRevision,
    _ subs: ClosedRange<Int64>,
    for watcher: Watcher
  ) -> EventPieces {
    var selection = EventSelection(
      revision: revision,
      subs: subs,
      span: table.keys(of: watcher.span)
    )
    selection.hasPuts = !watcher.flags.contains(.noPut)
    selection.hasDeletes = !watcher.flags.contains(.noDelete)
    selection.hasPreviousPairs = watcher.flags.contains(.previousPair)
    if watcher.flags.contains(.fragment) {
      let bytes: Int = min(limits.fragmentBytesMax, limits.revision.eventBytes)
      return EventPieces(selection, of: store, framing: .fragments, pieceBytes: bytes)
    }
    return EventPieces(
      selection,
      of: store,
      framing: .message(bytesMax: output.messageBytesMax(of: watcher.token) - Self.headBytesMax),
      pieceBytes: min(limits.pieceBytes, max(responseBytes, Self.pieceBytesMin))
    )
  }

  /// Arranges the next step of a stream that has transfers. After the last, its watches continue.
  func continueTransfers(of stream: WatchStream) {
    guard !stream.isAborted else { return }
    while transfers.removeFirstIfDone(of: stream) { sendDeferred(on: stream) }
    guard let first = stream.transfers.first else {
      return output.isWritable(stream.token) ? resume(stream) : awaitOutput(stream)
    }
    guard !first.isDue else { return }
    guard output.isWritable(stream.token) else { return awaitOutput(stream) }
    transfers.schedule(first)
  }

  /// Returns a transfer whose stream takes another piece. Call its `run` on any thread, and pass the outcome to `finish`.
  ///
  /// Call this after `nextWork`, until it returns nil.
  package func nextTransfer() -> RevisionTransfer? {
    transfers.beginStep(in: table)
  }

  /// Takes the outcome of a transfer's step. Pass the failure `.unreadable` only after a pause, because the read is repeated.
  package func finish(_ transfer: RevisionTransfer, _ outcome: EventPieces.Outcome) {
    guard let stream = transfers.endStep(of: transfer, in: table) else { return }
    switch outcome {
    case .pending:
      break
    case .piece(let piece) where !transfer.fits(piece):
      return abort(stream, because: .read(.unreadable))
    case .piece(let piece):
      send(piece, of: transfer, on: stream)
      if piece.isLast, let slot = detach(transfer) {
        noteSent(through: transfer.revision, to: slot)
      }
    case .oversized:
      // Clients treat this like a compaction: they read the keys again, and watch from a later revision. After any other
      // error, many would ask for the same revision for ever.
      let next: Int64 = transfer.revision + 1
      return cancel(transfer.slot, of: stream, compacted: next, reason: Self.oversizedReason)
    case .failed(let error) where transfer.hasBegun:
      return abort(stream, because: .read(error))
    case .failed(.corrupt):
      return cancel(transfer.slot, of: stream, reason: Self.corruptReason)
    case .failed:
      // The watch catches up as usual, and finds out whether the revision is still there.
      detach(transfer)
    }
    continueTransfers(of: stream)
  }

  /// Ends a transfer, and returns its watch unless that was removed. The watch is still unsynced.
  @discardableResult
  private func detach(_ transfer: RevisionTransfer) -> Int32? {
    let slot: Int32 = transfer.slot
    guard slot != noIndex else { return nil }
    transfers.detach(slot, in: table)
    return slot
  }

  private func send(
    _ piece: EventPieces.Piece,
    of transfer: RevisionTransfer,
    on stream: WatchStream
  ) {
    guard !piece.bytes.isEmpty else { return }
    if !transfer.hasBegun { begin(transfer, totalBytes: piece.totalBytes) }
    if transfer.unsentBytes > 0 {
      transfer.unsentBytes -= piece.bytes.count
      output.sendPart(stream.token, piece.bytes)
    } else {
      head.begin(copying: transfer.head)
      if !piece.isLast { head.markAsFragment() }
      output.send(stream.token, head.bytes, shared: piece.bytes)
    }
    if transfer.slot != noIndex { table[transfer.slot].flags.insert(.busy) }
    countSent(events: piece.eventCount, bytes: piece.bytes.count, to: transfer.slot)
  }

  /// Encodes the head of a transfer's responses. With `totalBytes`, it also begins a message whose events have that length.
  private func begin(_ transfer: RevisionTransfer, totalBytes: Int?) {
    head.forgetHeader()
    head.begin(output.header, revision: transfer.revision, id: table[transfer.slot].id)
    transfer.head = [UInt8](head.bytes)
    transfer.hasBegun = true
    guard let totalBytes else { return }
    transfer.unsentBytes = totalBytes
    output.beginMessage(transfer.token, length: transfer.head.count + totalBytes)
    output.sendPart(transfer.token, SharedBytes(transfer.head))
  }

  // MARK: Responses without events

  /// Keeps a response until the transfer that has begun is complete.
  func postpone(_ response: UnsafeRawBufferPointer, on stream: WatchStream) {
    guard !stream.isAborted else { return }
    stream.deferred.append([UInt8](response))
    stream.deferredBytes += response.count
    let bytesMax: Int = limits.deferredBytesMax + stream.watchCountMax * Self.deferredBytesPerWatch
    if stream.deferredBytes > bytesMax { abort(stream, because: .tooManyRequests) }
  }

  private func sendDeferred(on stream: WatchStream) {
    let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
    for response in stream.deferred {
      response.withUnsafeBytes { output.send(stream.token, $0, nothing) }
    }
    stream.deferred = []
    stream.deferredBytes = 0
  }

  private func abort(_ stream: WatchStream, because fault: WatchStreamFault) {
    stream.isAborted = true
    stream.deferred = []
    output.abort(stream.token, because: fault)
  }
}
