package import MartletBase
package import MartletProto
import Synchronization

// Ranges: any thread, with a reader of its own.
extension Store {
  /// Appends the whole RangeResponse. Throws `.compacted`, `.futureRevision` or `.corrupt`, with
  /// nothing written. Returns false, with nothing written either, when the pairs take more than
  /// `pairBytesMax` bytes: such a response is for `pieces(of:)`.
  @discardableResult
  package func range(
    _ request: Etcdserverpb.RangeRequest.View,
    header: ResponseHeader,
    reader: StoreReader,
    pairBytesMax: Int = .max,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    var isWhole = true
    // One that is made in pieces instead is counted there.
    defer {
      if isWhole, reader.obstacle == nil { statistics.rangeCounter.add(1, ordering: .relaxed) }
    }
    isWhole = try appendWhole(to: &reply) { reply throws(StoreError) in
      if request.rangeEnd.isEmpty && request.isPlain {
        return try lookUpOneKey(
          request,
          header: header,
          reader: reader,
          pairBytesMax: pairBytesMax,
          into: &reply
        )
      }
      return try withOneContext(reader) { context throws(StoreError) in
        let wanted = try context.readRevision(request)
        header.write(revision: Revision(context.revision), into: &reply)
        let end = ReadContext.end(after: reply.count, pairBytesMax)
        return try context.appendRange(request, at: wanted, until: end, into: &reply)
      }
    }
    return isWhole
  }

  /// The fast path for the most common request: one hold of the lock, no pin.
  @inline(__always)
  private func lookUpOneKey(
    _ request: Etcdserverpb.RangeRequest.View,
    header: ResponseHeader,
    reader: StoreReader,
    pairBytesMax: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    reader.begin()
    defer { reader.end() }
    lock.lockForReading()
    let newest = current
    let wanted = request.revision <= 0 ? newest : request.revision
    let oldest = compacted
    guard wanted <= newest && wanted >= oldest && !rangeCompactions.forbid(request) else {
      lock.unlock()
      throw wanted > newest ? .futureRevision : .compacted
    }
    var key: ResolvedKey?
    if let record = index.find(request.key), let change = record.change(at: wanted),
      !change.isTombstone
    {
      key = ReadContext.resolved(record, change)
    }
    lock.unlock()
    header.write(revision: Revision(newest), into: &reply)
    if let key {
      guard key.pairBytes <= pairBytesMax else {
        reader.skip(key)
        return false
      }
      let pair = try reader.pair(key.main, key.sub)
      guard pair.count <= pairBytesMax else { return false }
      reply.append(field: 2, content: pair)
      reply.append(field: 4, varint: Int64(1))
    }
    return true
  }

  /// About how many keys a range would visit, in O(log n): to decide where it should run.
  package func estimateCount(_ request: Etcdserverpb.RangeRequest.View) -> Int {
    if request.rangeEnd.isEmpty { return 1 }
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    lock.lockForReading()
    defer { lock.unlock() }
    guard let total = quickCount(in: span) else { return index.keyCount }
    let isOld = request.revision > 0 && request.revision < current
    if request.countOnly && !isOld { return 1 }
    let visitsAll = isOld || request.needsGathering
    return request.limit > 0 && !visitsAll ? min(total, Int(request.limit)) : total
  }

  /// The keys of `span` at `current`; nil if the change in progress has deleted or created many of them. With the lock held.
  private func quickCount(in span: KeySpan) -> Int? {
    guard hasPartialChange else { return index.liveCount(in: span) }
    let step = index.countStep(in: span, at: current, visitsMax: Self.stepsPerPause / 2)
    return step.next == nil ? step.count : nil
  }

  /// Estimates the number of keys in all ranges and compares of a txn together, nested ones included.
  package func estimateCount(_ request: Etcdserverpb.TxnRequest.View) -> Int {
    var total = 0
    for compare in request.compare {
      if compare.rangeEnd.isEmpty {
        total += 1
        continue
      }
      let span = KeySpan(key: compare.key, rangeEnd: compare.rangeEnd)
      lock.lockForReading()
      total += quickCount(in: span) ?? index.keyCount
      lock.unlock()
    }
    for branch in [request.success, request.failure] {
      for operation in branch {
        switch operation.request {
        case .requestRange(let range): total += estimateCount(range)
        case .requestTxn(let nested): total += estimateCount(nested)
        case .requestPut, .requestDeleteRange, nil: total += 1
        }
      }
    }
    return total
  }
}

extension Etcdserverpb.RangeRequest.View {
  /// Whether nothing is asked that changes which pairs come, how or in which order.
  fileprivate var isPlain: Bool { !hasFilters && !keysOnly && !countOnly && !isSorted }
}

extension ReadContext {
  /// How long a reply of `count` bytes may become with `pairBytesMax` more.
  static func end(after count: Int, _ pairBytesMax: Int) -> Int {
    pairBytesMax < .max - count ? count + pairBytesMax : .max
  }

  /// Appends what follows the header of a RangeResponse. Returns false, with the response unfinished,
  /// when a pair would make the reply longer than `end`.
  func appendRange(
    _ request: Etcdserverpb.RangeRequest.View,
    at wanted: Int64,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    if request.countOnly {
      reply.append(field: 4, varint: Int64(count(span, at: wanted)))
      return true
    }
    guard let selection = PairSelection(request) else {
      return try appendInOrder(request, span, at: wanted, until: end, into: &reply)
    }
    return try append(gather(selection, span, at: wanted), selection, until: end, into: &reply)
  }

  /// Pairs by key, ascending: written as they are resolved.
  private func appendInOrder(
    _ request: Etcdserverpb.RangeRequest.View,
    _ span: KeySpan,
    at wanted: Int64,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    let limit = request.limit > 0 ? Int(request.limit) : .max
    var written = 0
    var hasMore = true
    while hasMore && written < limit {
      hasMore = resolve(
        span,
        at: wanted,
        limit: limit - written,
        continuing: written > 0,
        keysOnly: request.keysOnly
      )
      if end != .max, !request.keysOnly, reader.chunkCount > 0,
        reply.count + reader.knownChunkBytes > end
      {
        reader.skip(reader.chunk[0])
        return false
      }
      for position in 0..<reader.chunkCount {
        let key = reader.chunk[position]
        if position > 0 { noteSteps(Store.stepsPerRead) }
        let pair = try reader.pair(of: key)
        guard reply.count + (request.keysOnly ? 0 : pair.count) <= end else { return false }
        try append(pair, keysOnly: request.keysOnly, into: &reply)
      }
      written += reader.chunkCount
    }
    if hasMore {
      reply.append(field: 3, varint: UInt64(1))
      reply.append(field: 4, varint: Int64(count(span, at: wanted)))
    } else {
      reply.append(field: 4, varint: Int64(written))
    }
    return true
  }

  @inline(__always)
  func append(
    _ pair: UnsafeRawBufferPointer,
    keysOnly: Bool,
    into reply: inout ByteWriter
  ) throws(StoreError) {
    guard keysOnly else { return reply.append(field: 2, content: pair) }
    guard let parts = KeyValueBytes(pair) else { throw .corrupt }
    parts.appendWithoutValue(field: 2, into: &reply)
  }

  /// Pairs that are filtered or sorted.
  private func append(
    _ range: GatheredRange,
    _ selection: PairSelection,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    for gathered in range.pairs {
      noteSteps(Store.stepsPerRead)
      let pair = try reader.pair(gathered.main, gathered.sub)
      guard reply.count + (selection.keysOnly ? 0 : pair.count) <= end else { return false }
      try append(pair, keysOnly: selection.keysOnly, into: &reply)
    }
    if range.hasMore { reply.append(field: 3, varint: UInt64(1)) }
    reply.append(field: 4, varint: Int64(range.total))
    return true
  }
}

@inline(__always)
func compareNumbers(_ left: Int64, _ right: Int64) -> Int {
  left < right ? -1 : left > right ? 1 : 0
}
