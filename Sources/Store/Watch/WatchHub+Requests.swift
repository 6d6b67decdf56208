import MartletBase
import MartletMVCC

/// Why a watch was not created. Clients know the texts from etcd.
package enum WatchRefusal {
  case duplicateID
  case emptyRange
  case negativeRevision
  case tooMany
  /// A reason from outside the hub, such as the text about a missing permission.
  case other(String)

  var reason: String {
    switch self {
    case .duplicateID: "mvcc: duplicate watch ID provided on the WatchStream"
    case .emptyRange: "mvcc: watcher range is empty"
    case .negativeRevision: "etcdserver: mvcc: required revision has been compacted"
    case .tooMany: "etcdserver: too many requests"
    case .other(let text): text
    }
  }
}

// Requests from clients.
extension WatchHub {
  /// The watch ID in responses that concern no watch.
  static let noWatchID: Int64 = -1

  /// Creates a watch and responds with `created`, or with the reason for a rejection.
  package func create(_ demand: WatchDemand, on stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    if let refusal = refusal(demand, stream) { return refuse(refusal, on: stream) }
    let now = store.currentRevision.rawValue
    let slot = table.add(demand, to: stream, now: now)
    observer?.watchAdded(slot: Int(slot))
    announce(now, on: stream) { head in
      head.append(field: 2, varint: table[slot].id)
      head.append(field: 3, varint: UInt64(1))
    }
    let wanted = demand.startRevision
    if wanted > 0, wanted < oldestRevision(of: slot) {
      cancelCompacted(slot, of: stream)
    } else if wanted > 0, wanted <= delivered {
      leaveRest(from: wanted, of: slot)
    }
  }

  private func refusal(_ demand: WatchDemand, _ stream: WatchStream) -> WatchRefusal? {
    if demand.startRevision < 0 { return .negativeRevision }
    let span = KeySpan(key: demand.key, rangeEnd: demand.rangeEnd)
    if span.shape == .bounded, compareKeys(demand.key, demand.rangeEnd) >= 0 { return .emptyRange }
    if demand.watchID != 0, table.find(demand.watchID, of: stream) != noIndex {
      return .duplicateID
    }
    let bytesMax: Int = min(limits.watchBytesMax, limits.sharedWatchBytesMax - otherWatchBytes)
    if table.watchCount >= limits.watchesMax || watchBytes >= bytesMax { return .tooMany }
    return nil
  }

  /// Responds that a watch was not created.
  package func refuse(_ refusal: WatchRefusal, on stream: WatchStream) {
    let compacted = max(store.compactedRevision.rawValue, 1)
    announce(store.currentRevision.rawValue, on: stream) { head in
      head.append(field: 2, varint: Self.noWatchID)
      head.append(field: 3, varint: UInt64(1))
      head.append(field: 4, varint: UInt64(1))
      if case .negativeRevision = refusal { head.append(field: 5, varint: compacted) }
      var reason = refusal.reason
      reason.withUTF8 { head.append(field: 6, content: UnsafeRawBufferPointer($0)) }
    }
  }

  /// Ends a watch and responds with `canceled`. As in etcd, an unknown ID gets no response.
  package func cancel(_ id: Int64, on stream: WatchStream) {
    guard stream.slot != noIndex else { return }
    let slot = table.find(id, of: stream)
    guard slot != noIndex else { return }
    cancel(slot, of: stream)
    // A progress request may have been waiting for this watch only.
    answerProgress(stream)
  }

  /// Ends with this reason the watches of the stream whose keys its client may no longer read.
  package func cancelWatches(
    on stream: WatchStream,
    reason: String,
    unless isPermitted: (_ key: UnsafeRawBufferPointer, _ rangeEnd: UnsafeRawBufferPointer) -> Bool
  ) {
    guard stream.slot != noIndex else { return }
    var slot = stream.head
    while slot != noIndex {
      let span = table[slot].span
      let next = table[slot].streamNext
      if !isPermitted(table.index.spans[span].keyBytes, table.index.spans[span].endBytes) {
        cancel(slot, of: stream, reason: reason)
      }
      slot = next
    }
    // A progress request may have been waiting for these watches only.
    answerProgress(stream)
  }

  /// Ends a watch whose next event has been compacted.
  func cancelCompacted(_ slot: Int32, of stream: WatchStream) {
    cancel(slot, of: stream, compacted: oldestRevision(of: slot))
  }

  /// The oldest revision from which the store has all events of a watch.
  private func oldestRevision(of slot: Int32) -> Int64 {
    max(store.compactedRevision.rawValue, rangeCompactedRevision(of: slot))
  }

  /// The revision of the latest range compaction that overlaps a watch's keys; -1 when there is none.
  func rangeCompactedRevision(of slot: Int32) -> Int64 {
    let span = table[slot].span
    return store.rangeCompactions.oldestRevision(
      of: KeySpan(key: table.index.spans[span].keyBytes, rangeEnd: table.index.spans[span].endBytes)
    )
  }

  func cancel(_ slot: Int32, of stream: WatchStream, compacted: Int64 = 0, reason: String = "") {
    let id = table[slot].id
    remove(slot, of: stream)
    announce(store.currentRevision.rawValue, on: stream) { head in
      head.append(field: 2, varint: id)
      head.append(field: 4, varint: UInt64(1))
      head.append(field: 5, varint: compacted)
      if !reason.isEmpty {
        var reason = reason
        reason.withUTF8 { head.append(field: 6, content: UnsafeRawBufferPointer($0)) }
      }
    }
    if !stream.transfers.isEmpty { continueTransfers(of: stream) }
  }

  /// Sends a response without events.
  func announce(
    _ revision: Int64,
    on stream: WatchStream,
    _ body: (inout ByteWriter) -> Void
  ) {
    stream.announced = max(stream.announced, revision)
    head.encode(output.header, revision: revision, body)
    guard stream.transfers.first?.hasBegun != true else { return postpone(head.bytes, on: stream) }
    output.send(stream.token, head.bytes, UnsafeRawBufferPointer(start: nil, count: 0))
  }
}
