import DequeModule
import MartletBase
package import MartletMVCC

// Sending large revisions in pieces.
//
// A stream's transfers run one after the other, and its other watches wait for all of them. Nothing can be sent within a message,
// and etcd's client also loses events if another response arrives between two fragments.
extension WatchHub {
  /// Bounds the pieces that no stream's buffer accounts for yet, and leaves room in the reader pool.
  private static let runningTransfersMax: Int = 4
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
    guard let subs = extent.subs(for: watchers[slot].flags) else { return }
    becomeUnsynced(slot, at: revision.main)
    watchers[slot].flags.insert(.inTransfer)
    let pieces: EventPieces = makePieces(of: revision, subs, for: watchers[slot])
    let transfer = RevisionTransfer(pieces, of: revision.main, to: watchers[slot], slot: slot)
    transfers[slot] = transfer
    let stream: WatchStream = stream(of: slot)
    if stream.transfers.isEmpty { transferringStreamCount += 1 }
    stream.transfers.append(transfer)
    if stream.transfers.count == 1 { continueTransfers(of: stream) }
  }

  private func makePieces(
    of revision: LargeRevision,
    _ subs: ClosedRange<Int64>,
    for watcher: Watcher
  ) -> EventPieces {
    var selection = EventSelection(revision: revision, subs: subs, span: keys(of: watcher.span))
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
    // A message is completed even if its watch was cancelled.
    while let first = stream.transfers.first, first.slot == noIndex, first.unsentBytes == 0 {
      stream.transfers.removeFirst()
      sendDeferred(on: stream)
    }
    guard let first = stream.transfers.first else {
      transferringStreamCount -= 1
      return output.isWritable(stream.token) ? resume(stream) : awaitOutput(stream)
    }
    guard !first.isDue else { return }
    guard output.isWritable(stream.token) else { return awaitOutput(stream) }
    first.isDue = true
    dueTransfers.append(first)
  }

  /// Returns a transfer whose stream takes another piece. Call its `run` on any thread, and pass the outcome to `finish`.
  ///
  /// Call this after `nextWork`, until it returns nil.
  package func nextTransfer() -> RevisionTransfer? {
    while runningTransferCount < Self.runningTransfersMax, let due = dueTransfers.popFirst() {
      guard stream(sending: due) != nil else { continue }
      runningTransferCount += 1
      return due
    }
    return nil
  }

  /// Nil if the transfer was given up.
  private func stream(sending transfer: RevisionTransfer) -> WatchStream? {
    guard Int(transfer.stream) < streams.count, let stream = streams[Int(transfer.stream)],
      stream.transfers.first === transfer, !stream.isAborted
    else { return nil }
    return stream
  }

  /// Takes the outcome of a transfer's step. Pass the failure `.unreadable` only after a pause, because the read is repeated.
  package func finish(_ transfer: RevisionTransfer, _ outcome: EventPieces.Outcome) {
    runningTransferCount -= 1
    transfer.isDue = false
    guard let stream = stream(sending: transfer) else { return }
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
    transfer.slot = noIndex
    transfers[slot] = nil
    watchers[slot].flags.remove(.inTransfer)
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
      head.removeAll()
      transfer.head.withUnsafeBytes { head.append($0) }
      if !piece.isLast { head.append(field: 7, varint: UInt64(1)) }
      output.send(stream.token, head.bytes, shared: piece.bytes)
    }
    counts.eventsSent += piece.eventCount
    guard transfer.slot != noIndex else { return }
    watchers[transfer.slot].flags.insert(.busy)
    observer?.eventsSent(
      slot: Int(transfer.slot),
      events: piece.eventCount,
      bytes: piece.bytes.count
    )
  }

  /// With `totalBytes`, it begins a message whose events have that length.
  private func begin(_ transfer: RevisionTransfer, totalBytes: Int?) {
    head.removeAll()
    output.header.write(revision: Revision(transfer.revision), into: &head)
    head.append(field: 2, varint: watchers[transfer.slot].id)
    transfer.head = [UInt8](head.bytes)
    transfer.hasBegun = true
    guard let totalBytes else { return }
    transfer.unsentBytes = totalBytes
    output.beginMessage(transfer.token, length: head.count + totalBytes)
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
