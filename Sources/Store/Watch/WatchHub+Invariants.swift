extension WatchHub {
  /// With more streams and watches, only the totals are checked.
  private static let checkedCountMax: Int = 64

  /// Describes a broken invariant; nil if there is none. They hold between any two calls.
  package func findFault() -> String? {
    guard catchUp.ready.count <= catchUp.unsyncedCount, catchUp.unsyncedCount <= table.watchCount
    else {
      return "\(catchUp.ready.count) watches are ready, which contradicts \(counts)"
    }
    if catchUp.recent.through > delivered { return "a recent block was not delivered" }
    guard hits.isEmpty, delivery.isEmpty else { return "a block is half delivered" }
    guard table.streams.count + counts.watches <= Self.checkedCountMax else { return nil }
    var total: Int = 0
    var unsynced: Int = 0
    var transferring: Int = 0
    for case let stream? in table.streams {
      if let fault = findFault(in: stream) { return "stream \(stream.token): \(fault)" }
      total += stream.watchCount
      unsynced += stream.unsyncedCount
      if !stream.transfers.isEmpty { transferring += 1 }
    }
    if transferring != transfers.streamCount { return "the streams with transfers are miscounted" }
    return total == counts.watches && unsynced == counts.slowWatches
      ? nil : "the streams contradict \(counts)"
  }

  private func findFault(in stream: WatchStream) -> String? {
    if stream.slot == noIndex { return "it is closed" }
    if stream.progressTarget != nil, !stream.isWaiting { return "its progress request is lost" }
    if let first = stream.transfers.first, !first.isDue, !stream.awaitsWritable, !stream.isAborted {
      return "its transfer will never continue"
    }
    var total: Int = 0
    var unsynced: Int = 0
    var notified: Int = 0
    var slot: Int32 = stream.head
    while slot != noIndex, total <= stream.watchCount {
      let watcher: Watcher = table[slot]
      let isBehind: Bool = watcher.flags.contains(.unsynced)
      if table.find(watcher.id, of: stream) != slot { return "watch \(watcher.id) cannot be found" }
      if watcher.readyIndex != noIndex {
        guard isBehind, catchUp.ready.dropFirst(Int(watcher.readyIndex)).first == slot else {
          return "watch \(watcher.id) is wrongly listed as ready"
        }
      } else if !watcher.flags.isDisjoint(with: [.inScan, .inReplay]) {
        return "watch \(watcher.id) catches up without being ready"
      } else if watcher.flags.contains(.inTransfer) {
        guard isBehind, stream.transfers.contains(where: { $0.slot == slot }) else {
          return "watch \(watcher.id) has lost its transfer"
        }
      } else if isBehind, !stream.awaitsWritable, stream.transfers.isEmpty {
        return "watch \(watcher.id) will never catch up"
      }
      total += 1
      if isBehind { unsynced += 1 }
      if watcher.flags.contains(.progressNotify) { notified += 1 }
      slot = watcher.streamNext
    }
    let isCounted: Bool =
      (total, unsynced, notified) == (stream.watchCount, stream.unsyncedCount, stream.notifyCount)
    return isCounted ? nil : "its watches are miscounted"
  }
}
