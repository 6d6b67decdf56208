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
  /// Whether filters cut pairs by their revisions.
  var hasFilters: Bool {
    minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0 || maxCreateRevision != 0
  }

  /// Whether pairs are to be sorted: not when the order is by key and ascending, which they have.
  var isSorted: Bool {
    switch sortOrder {
    case .none, .ascend: sortTarget != .key
    case .descend: true
    default: false
    }
  }

  /// Whether the whole span must be gathered before the first pair can be given.
  var needsGathering: Bool { isSorted || hasFilters }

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
    var later = DeferredPairs()
    return try appendRange(request, at: wanted, until: end, into: &reply, &later)
  }

  /// Appends what follows the header of a RangeResponse within the response to a change, of which some pairs may be
  /// left for later.
  @discardableResult
  func appendRange(
    _ request: Etcdserverpb.RangeRequest.View,
    at wanted: Int64,
    until end: Int = .max,
    into reply: inout ByteWriter,
    _ later: inout DeferredPairs
  ) throws(StoreError) -> Bool {
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    if request.countOnly {
      reply.append(field: 4, varint: Int64(count(span, at: wanted)))
      return true
    }
    return request.needsGathering
      ? try appendGathered(request, span, at: wanted, until: end, into: &reply, &later)
      : try appendInOrder(request, span, at: wanted, until: end, into: &reply, &later)
  }

  /// Pairs by key, ascending: written as they are resolved.
  private func appendInOrder(
    _ request: Etcdserverpb.RangeRequest.View,
    _ span: KeySpan,
    at wanted: Int64,
    until end: Int,
    into reply: inout ByteWriter,
    _ later: inout DeferredPairs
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
        if request.keysOnly {
          try append(pair, keysOnly: true, into: &reply)
        } else {
          later.append(pair, main: key.main, sub: key.sub, field: 2, into: &reply)
        }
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

  /// Pairs that are filtered or sorted: all gathered first.
  private func appendGathered(
    _ request: Etcdserverpb.RangeRequest.View,
    _ span: KeySpan,
    at wanted: Int64,
    until end: Int,
    into reply: inout ByteWriter,
    _ later: inout DeferredPairs
  ) throws(StoreError) -> Bool {
    defer { reader.forgetGathered() }
    let counted = try gather(request, span, at: wanted)
    let limit = request.limit > 0 ? Int(request.limit) : .max
    for pair in reader.gathered.prefix(limit) {
      guard reply.count + (request.keysOnly ? 0 : pair.sentBytes) <= end else { return false }
      noteSteps(Store.stepsPerRead)
      let bytes = try reader.pair(pair.main, pair.sub)
      if request.keysOnly {
        try append(bytes, keysOnly: true, into: &reply)
      } else {
        later.append(bytes, main: pair.main, sub: pair.sub, field: 2, into: &reply)
      }
    }
    if reader.gathered.count > limit { reply.append(field: 3, varint: UInt64(1)) }
    reply.append(field: 4, varint: Int64(counted))
    return true
  }

  /// Fills the reader's `gathered` with the pairs of a range that is filtered or sorted, in the order
  /// asked for, those beyond the limit too. Returns how many keys the span has. `forgetGathered` ends
  /// it.
  func gather(
    _ request: Etcdserverpb.RangeRequest.View,
    _ span: KeySpan,
    at wanted: Int64
  ) throws(StoreError) -> Int {
    let limit = request.limit > 0 ? Int(request.limit) : .max
    // As etcd does: with order NONE and no filter, only the first limit + 1 pairs are sorted.
    let sortsAll = request.sortOrder != .none || request.hasFilters || limit == .max
    let gatherLimit = sortsAll ? Int.max : limit + 1
    var total = 0
    var hasMore = true
    while hasMore && total < gatherLimit {
      hasMore = resolve(
        span,
        at: wanted,
        limit: gatherLimit - total,
        continuing: total > 0,
        keysOnly: request.keysOnly && request.sortTarget != .value
      )
      if !isApply {
        reader.prefetchChunk { request.admits(mod: $0.main, knownCreate: $0.createMain) }
      }
      for position in 0..<reader.chunkCount {
        let key = reader.chunk[position]
        let isAdmitted = request.admits(mod: key.main, knownCreate: key.createMain)
        noteSteps(isAdmitted ? Store.stepsPerRead : 1)
        if !isAdmitted { continue }
        guard let bytes = KeyValueBytes(try reader.pair(of: key)) else { throw .corrupt }
        if !request.admits(create: bytes.createRevision) { continue }
        reader.gathered.append(request.gathered(bytes, key, position: reader.gathered.count))
      }
      total += reader.chunkCount
    }
    if request.isSorted { try sortGathered(request) }
    return hasMore ? count(span, at: wanted) : total
  }

  /// Equal pairs stay in the order of their keys, in either direction.
  private func sortGathered(_ request: Etcdserverpb.RangeRequest.View) throws(StoreError) {
    let (isByValue, sign) = (request.sortTarget == .value, request.sortOrder == .descend ? -1 : 1)
    var failure: StoreError?
    var scratch = ByteWriter()
    reader.gathered.sort { left, right in
      noteSteps(1)
      var order = compareNumbers(left.number, right.number)
      if isByValue, failure == nil {
        do throws(StoreError) { order = try compareValues(left, right, &scratch) } catch {
          failure = error
        }
      }
      return order == 0 ? left.position < right.position : order * sign < 0
    }
    if let failure { throw failure }
  }

  private func compareValues(
    _ left: GatheredPair,
    _ right: GatheredPair,
    _ scratch: inout ByteWriter
  ) throws(StoreError) -> Int {
    let order = left.valuePrefix.withUnsafeBytes { left in
      right.valuePrefix.withUnsafeBytes { compareKeys(left, $0) }
    }
    guard order == 0, max(left.number, right.number) > GatheredPair.valuePrefixBytesMax else {
      return order
    }
    guard let first = KeyValueBytes(try reader.pair(left.main, left.sub)) else { throw .corrupt }
    scratch.removeAll()
    scratch.append(first.value)
    guard let second = KeyValueBytes(try reader.pair(right.main, right.sub)) else { throw .corrupt }
    return compareKeys(scratch.bytes, second.value)
  }
}

extension Etcdserverpb.RangeRequest.View {
  /// Whether the filters let a pair through, as far as the index can tell.
  fileprivate func admits(mod: Int64, knownCreate create: Int64) -> Bool {
    if minModRevision != 0 && mod < minModRevision { return false }
    if maxModRevision != 0 && mod > maxModRevision { return false }
    return create == 0 || admits(create: create)
  }

  fileprivate func admits(create: Int64) -> Bool {
    if minCreateRevision != 0 && create < minCreateRevision { return false }
    return maxCreateRevision == 0 || create <= maxCreateRevision
  }

  fileprivate func gathered(
    _ pair: KeyValueBytes,
    _ key: ResolvedKey,
    position: Int
  ) -> GatheredPair {
    let number =
      switch sortTarget {
      case .version: pair.version
      case .create: pair.createRevision
      case .mod: pair.modRevision
      case .value: Int64(pair.value.count)
      default: Int64(position)
      }
    return GatheredPair(
      main: key.main,
      sub: key.sub,
      position: position,
      sentBytes: pair.encoded.count - (keysOnly ? pair.valueField.count : 0),
      number: number,
      valuePrefix: sortTarget == .value
        ? [UInt8](pair.value.prefix(GatheredPair.valuePrefixBytesMax)) : []
    )
  }
}

@inline(__always)
func compareNumbers(_ left: Int64, _ right: Int64) -> Int {
  left < right ? -1 : left > right ? 1 : 0
}
