import DequeModule

/// The transfers of a hub, and the order in which they read their next pieces.
///
/// It alone changes a stream's `transfers`, a transfer's `slot` and `isDue`, and a watch's flag `inTransfer`.
struct TransferQueue {
  /// Bounds the pieces that no stream's buffer accounts for yet, and leaves capacity in the reader pool.
  private static let runningCountMax: Int = 4

  /// Invariant: its keys are the slots of the watches with the flag `inTransfer`.
  private var bySlot: [Int32: RevisionTransfer] = [:]
  /// The transfers whose streams can take another piece, in order. Invariant: each has `isDue`, and occurs once.
  private var due: Deque<RevisionTransfer> = []
  /// The steps that `beginStep` has returned and `endStep` has not ended. Invariant: at most `runningCountMax`.
  private var runningCount: Int = 0
  /// The number of open streams that have transfers.
  private(set) var streamCount: Int = 0

  /// Appends the transfer of an unsynced watch to those of its stream.
  mutating func add(
    _ transfer: RevisionTransfer,
    to stream: WatchStream,
    in table: borrowing WatchTable
  ) {
    precondition(bySlot[transfer.slot] == nil, "a watch has two transfers")
    assert(table[transfer.slot].flags.contains(.unsynced), "a synced watch has a transfer")
    table[transfer.slot].flags.insert(.inTransfer)
    bySlot[transfer.slot] = transfer
    if stream.transfers.isEmpty { streamCount += 1 }
    stream.transfers.append(transfer)
  }

  /// Separates a watch from its transfer, which then only completes a message that has begun.
  mutating func detach(_ slot: Int32, in table: borrowing WatchTable) {
    guard let transfer = bySlot.removeValue(forKey: slot) else {
      preconditionFailure("a watch has lost its transfer")
    }
    transfer.slot = noIndex
    table[slot].flags.remove(.inTransfer)
  }

  /// Removes the stream's first transfer if it is detached and has no incomplete message. Returns whether it did.
  mutating func removeFirstIfDone(of stream: WatchStream) -> Bool {
    guard let first = stream.transfers.first, first.slot == noIndex, first.unsentBytes == 0 else {
      return false
    }
    stream.transfers.removeFirst()
    if stream.transfers.isEmpty { streamCount -= 1 }
    return true
  }

  /// Drops the transfers of a stream that has ended, after its watches were removed.
  mutating func removeAll(of stream: WatchStream) {
    assert(stream.transfers.allSatisfy { $0.slot == noIndex }, "a dropped transfer has a watch")
    if !stream.transfers.isEmpty { streamCount -= 1 }
    stream.transfers = []
  }

  /// Queues the next step of a transfer, which must be the first of its stream.
  mutating func schedule(_ transfer: RevisionTransfer) {
    precondition(!transfer.isDue, "a transfer is scheduled twice")
    transfer.isDue = true
    due.append(transfer)
  }

  /// The next transfer that may read a piece. Transfers that were given up are skipped.
  mutating func beginStep(in table: borrowing WatchTable) -> RevisionTransfer? {
    while runningCount < Self.runningCountMax, let transfer = due.popFirst() {
      guard Self.stream(sending: transfer, in: table) != nil else { continue }
      runningCount += 1
      return transfer
    }
    return nil
  }

  /// Returns the transfer's stream; nil if the transfer was given up during the step.
  mutating func endStep(
    of transfer: RevisionTransfer,
    in table: borrowing WatchTable
  ) -> WatchStream? {
    precondition(transfer.isDue && runningCount > 0, "a step ends that has not begun")
    runningCount -= 1
    transfer.isDue = false
    return Self.stream(sending: transfer, in: table)
  }

  private static func stream(
    sending transfer: RevisionTransfer,
    in table: borrowing WatchTable
  ) -> WatchStream? {
    guard Int(transfer.stream) < table.streams.count,
      let stream = table.streams[Int(transfer.stream)], stream.transfers.first === transfer,
      !stream.isAborted
    else { return nil }
    return stream
  }
}
