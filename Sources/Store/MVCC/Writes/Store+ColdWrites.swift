import MartletBase
package import MartletProto
import MartletStorage

/// A request that changes the store, and may read stored pairs when it is applied.
package enum WriteRequest {
  case put(Etcdserverpb.PutRequest.View)
  case deleteRange(Etcdserverpb.DeleteRangeRequest.View)
  case txn(Etcdserverpb.TxnRequest.View)
}

// Readers wait while a batch is applied, so a batch must not wait for the disk. The apply thread therefore predicts which pairs a
// request reads, and loads them between two batches. A wrong prediction costs time, and never changes a result.
extension Store {
  /// A request that reads more pairs is assumed to need the disk, because each probe takes system calls.
  private static let probedPairsMax = 256

  /// Whether reads can wait for a disk at all. Apply thread.
  package var usesPageCache: Bool { applyReader.usesPageCache }

  /// Whether applying the request now may wait for the disk. Never waits. See `put` for `pairBytesMax`. Apply thread, inside a
  /// batch.
  package func readsFromDisk(_ request: WriteRequest, pairBytesMax: Int?) -> Bool {
    let context: ReadContext = applyContext(at: current)
    var isResident = true
    var probesLeft = Self.probedPairsMax
    context.forEachRead(of: request, pairBytesMax) { read in
      guard isResident else { return }
      isResident = context.forEachChange(of: read) { revision in
        probesLeft -= 1
        return probesLeft >= 0 && applyReader.isResident(revision)
      }
    }
    return !isResident
  }

  /// Loads the pairs that requests are going to read: all for the first request, and for as many others as share its round of
  /// disk reads. `next` returns nil after the last request; each must stay valid until the following call. Calls `whilePaused`
  /// before each round. Apply thread, between batches.
  package func loadPairs(of next: () -> (request: WriteRequest, pairBytesMax: Int?)?) {
    // Unlike the apply thread's reader, this one does not take a pair that a compaction has removed for damage.
    let reader = makeReader()
    var loader = PairLoader(reader, decompresses: false)
    whilePaused?()
    try? withOneContext(reader) { context in
      var isFirst = true
      while loader.count < PairLoader.batchPairsMax, let (request, pairBytesMax) = next() {
        context.forEachRead(of: request, pairBytesMax) { read in
          var read = read
          // Further pairs of one range might evict the first ones.
          read.bytesMax = min(read.bytesMax, storage.memory.coldWriteBytesMax)
          if !isFirst { read.limit = min(read.limit, PairLoader.batchPairsMax - loader.count) }
          context.forEachChange(of: read) { revision in
            if loader.add(revision) { whilePaused?() }
            return true
          }
        }
        isFirst = false
      }
      loader.finishBatch()
    }
  }
}

extension ReadContext {
  fileprivate func forEachRead(
    of request: WriteRequest,
    _ pairBytesMax: Int?,
    _ visit: (PairRead) -> Void
  ) {
    switch request {
    case .put(let put):
      guard (put.prevKV && pairBytesMax != nil) || put.ignoreValue || put.ignoreLease else {
        return
      }
      let span = KeySpan(key: put.key, rangeEnd: UnsafeRawBufferPointer(start: nil, count: 0))
      visit(PairRead(span: span, revision: revision))
    case .deleteRange(let delete):
      guard delete.prevKV, let pairBytesMax else { return }
      // The reader pool reads the pairs that do not fit into the reply.
      let span = KeySpan(key: delete.key, rangeEnd: delete.rangeEnd)
      visit(PairRead(span: span, revision: revision, bytesMax: pairBytesMax))
    case .txn(let txn):
      for compare in txn.compare where compare.readsPair {
        let span = KeySpan(key: compare.key, rangeEnd: compare.rangeEnd)
        visit(PairRead(span: span, revision: revision))
      }
      let outcome = predictedOutcome(of: txn)
      if outcome != false { forEachRead(of: txn.success, pairBytesMax, visit) }
      if outcome != true { forEachRead(of: txn.failure, pairBytesMax, visit) }
    }
  }

  private func forEachRead(
    of branch: some Sequence<Etcdserverpb.RequestOp.View>,
    _ pairBytesMax: Int?,
    _ visit: (PairRead) -> Void
  ) {
    for operation in branch {
      switch operation.request {
      case .requestPut(let put): forEachRead(of: .put(put), pairBytesMax, visit)
      case .requestDeleteRange(let delete):
        forEachRead(of: .deleteRange(delete), pairBytesMax, visit)
      case .requestTxn(let nested): forEachRead(of: .txn(nested), pairBytesMax, visit)
      case .requestRange(let range):
        guard !range.countOnly, let pairBytesMax, let wanted = try? readRevision(range) else {
          continue
        }
        if range.keysOnly, !range.needsGathering, wanted == revision { continue }
        let span = KeySpan(key: range.key, rangeEnd: range.rangeEnd)
        if let selection = PairSelection(range), selection.wantsFirstByNumber {
          visit(PairRead(span: span, revision: wanted, firstOf: selection))
          continue
        }
        let limit = range.limit > 0 && !range.needsGathering ? Int(range.limit) : .max
        let bytesMax: Int = range.needsGathering ? .max : pairBytesMax
        visit(PairRead(span: span, revision: wanted, limit: limit, bytesMax: bytesMax))
      case nil: continue
      }
    }
  }

  /// Whether a txn succeeds, if lookups of single keys in the index decide that.
  private func predictedOutcome(of txn: Etcdserverpb.TxnRequest.View) -> Bool? {
    guard txn.compare.allSatisfy({ $0.rangeEnd.isEmpty && !$0.readsPair }) else { return nil }
    return try? txn.compare.allSatisfy { try holds($0) }
  }
}

extension Etcdserverpb.Compare.View {
  /// The index has the revisions and the version of a live key.
  fileprivate var readsPair: Bool { target == .value || target == .lease }
}
