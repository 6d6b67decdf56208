package import MartletBase
package import MartletProto
import Synchronization

extension Store {
  /// Applies a txn: apply thread, inside a batch. Appends the whole response, or throws
  /// `.keyNotFound`, `.leaseNotFound`, `.compacted`, `.futureRevision` or `.limitExceeded` with
  /// nothing written and nothing changed. It throws `.corrupt` only with `damage` set.
  ///
  /// As in etcd, all compares, those of nested txns included, see the store as it is before the
  /// txn; operations see what earlier ones of the txn wrote. See `put` for `pairBytesMax` and the
  /// result.
  @discardableResult
  package func txn(
    _ request: Etcdserverpb.TxnRequest.View,
    header: ResponseHeader,
    reply: inout ByteWriter,
    pairBytesMax: Int? = .max
  ) throws(StoreError) -> ResponsePieces? {
    let context = applyContext(at: current)
    do throws(StoreError) {
      try context.evaluate(request)
    } catch {
      // A compare fails only if it cannot read a pair. Other members can, and then change their stores.
      noteMissingPair()
      throw error
    }
    var step = 0
    var deletedFrom: UnsafeRawBufferPointer?
    try checkWrites(request, &step, &deletedFrom)
    step = 0
    try context.checkRanges(request, &step)
    if let prefixes { try checkLimits(request, prefixes) }
    step = 0
    StoreStatistics.add(1, to: statistics.txnCounter)
    var change = WriteTransaction(
      main: current + 1,
      later: DeferredPairs(start: reply.count, bytesMax: pairBytesMax)
    )
    let beginning = change.later.mark(reply)
    step = 0
    appendTxn(request, &step, in: &change, reply: &reply)
    advance(to: change.readRevision)
    change.later.insert(writer.encode(header, revision: current), at: beginning, in: &reply)
    return change.later.takePieces(from: &reply)
  }

  /// Executes a read-only txn, on any thread. Throws `.compacted`, `.futureRevision` or `.corrupt`
  /// with nothing written. Returns false, with nothing written either, when the pairs take more
  /// than `pairBytesMax` bytes: such a response is for `pieces(of:)`.
  @discardableResult
  package func readOnlyTxn(
    _ request: Etcdserverpb.TxnRequest.View,
    header: ResponseHeader,
    reader: StoreReader,
    pairBytesMax: Int = .max,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    precondition(Self.isReadOnly(request), "the txn is not read-only")
    return try appendWhole(to: &reply) { reply throws(StoreError) in
      try withOneContext(reader) { context throws(StoreError) in
        try context.evaluate(request)
        var step = 0
        try context.checkRanges(request, &step)
        header.write(revision: Revision(context.revision), into: &reply)
        step = 0
        let end = ReadContext.end(after: reply.count, pairBytesMax)
        return try context.appendReadOnlyTxn(request, &step, until: end, reply: &reply)
      }
    }
  }

  /// Checks the puts of the branches taken, as far as that needs state.
  ///
  /// A put that keeps the value or lease of its key fails where an earlier operation of the txn
  /// deletes the key. Only an open-ended delete can do that: a put that overlaps any other deleted
  /// range was rejected earlier. `deletedFrom` is the lowest start of such deletes so far. (etcd
  /// panics here.)
  private func checkWrites(
    _ request: Etcdserverpb.TxnRequest.View,
    _ step: inout Int,
    _ deletedFrom: inout UnsafeRawBufferPointer?
  ) throws(StoreError) {
    let branch = applyReader.txnPath[step] ? request.success : request.failure
    step += 1
    for operation in branch {
      switch operation.request {
      case .requestPut(let put):
        if put.ignoreValue || put.ignoreLease {
          if let deletedFrom, compareKeys(put.key, deletedFrom) >= 0 { throw .keyNotFound }
          try checkExists(put.key)
        }
        if put.lease != 0 { try checkLease(put.lease) }
      case .requestDeleteRange(let delete):
        guard delete.rangeEnd.count == 1, delete.rangeEnd[0] == 0 else { continue }
        if let lowest = deletedFrom, compareKeys(lowest, delete.key) <= 0 { continue }
        deletedFrom = delete.key
      case .requestTxn(let nested): try checkWrites(nested, &step, &deletedFrom)
      case .requestRange, nil: continue
      }
    }
  }

  /// Carries out the branch taken and appends the fields after the header.
  private func appendTxn(
    _ request: Etcdserverpb.TxnRequest.View,
    _ step: inout Int,
    in change: inout WriteTransaction,
    reply: inout ByteWriter
  ) {
    let succeeded = applyReader.txnPath[step]
    step += 1
    reply.append(field: 2, varint: UInt64(succeeded ? 1 : 0))
    for operation in succeeded ? request.success : request.failure {
      let start = change.later.mark(reply)
      switch operation.request {
      case .requestRange(let range):
        appendRange(range, in: &change, reply: &reply)
        change.later.closeField(1, since: start, in: &reply)
      case .requestPut(let put):
        ResponseHeader.writeNested(revision: change.main, into: &reply)
        applyPut(put, in: &change, reply: &reply)
        change.later.closeField(2, since: start, in: &reply)
      case .requestDeleteRange(let delete):
        let span = KeySpan(key: delete.key, rangeEnd: delete.rangeEnd)
        let writes = change.count > 0 || containsLive(span)
        ResponseHeader.writeNested(
          revision: writes ? change.main : change.main - 1,
          into: &reply
        )
        applyDelete(delete, in: &change, reply: &reply)
        change.later.closeField(3, since: start, in: &reply)
      case .requestTxn(let nested):
        // A nested txn's header is present but empty.
        reply.append(field: 1, lengthOfContent: 0)
        appendTxn(nested, &step, in: &change, reply: &reply)
        change.later.closeField(4, since: start, in: &reply)
      case nil: continue
      }
      change.later.closeField(3, since: start, in: &reply)
    }
  }
}

extension ReadContext {
  /// Fills the reader's path: for the txn and each nested one that is reached, in order, whether it
  /// takes its success branch.
  func evaluate(_ request: Etcdserverpb.TxnRequest.View) throws(StoreError) {
    reader.txnPath.removeAll(keepingCapacity: true)
    try evaluateNested(request)
  }

  private func evaluateNested(_ request: Etcdserverpb.TxnRequest.View) throws(StoreError) {
    var succeeded = true
    for compare in request.compare {
      succeeded = try holds(compare)
      if !succeeded { break }
    }
    reader.txnPath.append(succeeded)
    for operation in succeeded ? request.success : request.failure {
      if case .requestTxn(let nested) = operation.request { try evaluateNested(nested) }
    }
  }

  /// Whether a compare holds for every key it names. A missing key has 0 as its version, revisions
  /// and lease, and fails any compare of values.
  func holds(_ compare: Etcdserverpb.Compare.View) throws(StoreError) -> Bool {
    let span = KeySpan(key: compare.key, rangeEnd: compare.rangeEnd)
    var hasMore = true
    var seen = 0
    let steps = compare.target == .value || compare.target == .lease ? Store.stepsPerRead : 1
    while hasMore {
      hasMore = resolve(span, at: revision, limit: .max, continuing: seen > 0)
      for position in 0..<reader.chunkCount {
        if position > 0 { noteSteps(steps) }
        if !(try holds(compare, for: reader.chunk[position])) { return false }
      }
      seen += reader.chunkCount
    }
    if seen > 0 { return true }
    return compare.target != .value && compare.accepts(compareNumbers(0, compare.number))
  }

  private func holds(
    _ compare: Etcdserverpb.Compare.View,
    for key: ResolvedKey
  ) throws(StoreError) -> Bool {
    switch compare.target {
    case .mod:
      return compare.accepts(compareNumbers(key.main, compare.number))
    case .create where key.createMain != 0:
      return compare.accepts(compareNumbers(key.createMain, compare.number))
    case .version where key.version != 0:
      return compare.accepts(compareNumbers(key.version, compare.number))
    case .version, .create, .lease, .value:
      guard let pair = KeyValueBytes(try reader.pair(key.main, key.sub)) else { throw .corrupt }
      let order: Int
      switch compare.target {
      case .version: order = compareNumbers(pair.version, compare.number)
      case .create: order = compareNumbers(pair.createRevision, compare.number)
      case .lease: order = compareNumbers(pair.lease, compare.number)
      default: order = compareKeys(pair.value, compare.bytes)
      }
      return compare.accepts(order)
    default:
      return compare.accepts(0)
    }
  }

  /// Checks the revisions of ranges in the branches taken, before anything is written.
  func checkRanges(
    _ request: Etcdserverpb.TxnRequest.View,
    _ step: inout Int
  ) throws(StoreError) {
    let branch = reader.txnPath[step] ? request.success : request.failure
    step += 1
    for operation in branch {
      switch operation.request {
      case .requestRange(let range):
        if range.revision > revision { throw .futureRevision }
        if range.revision != 0 && range.revision < compacted { throw .compacted }
        if store.rangeCompactions.forbid(range) { throw .compacted }
      case .requestTxn(let nested): try checkRanges(nested, &step)
      case .requestPut, .requestDeleteRange, nil: continue
      }
    }
  }

  /// Executes the selected branch of a txn that has only ranges. Returns false as `appendRange`
  /// does.
  func appendReadOnlyTxn(
    _ request: Etcdserverpb.TxnRequest.View,
    _ step: inout Int,
    until end: Int,
    reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    let succeeded = reader.txnPath[step]
    step += 1
    reply.append(field: 2, varint: UInt64(succeeded ? 1 : 0))
    for operation in succeeded ? request.success : request.failure {
      let start = reply.count
      switch operation.request {
      case .requestRange(let range):
        store.statistics.rangeCounter.add(1, ordering: .relaxed)
        ResponseHeader.writeNested(revision: revision, into: &reply)
        let wanted = range.revision <= 0 ? revision : range.revision
        guard try appendRange(range, at: wanted, until: end, into: &reply) else { return false }
        reply.closeField(1, since: start)
      case .requestTxn(let nested):
        reply.append(field: 1, lengthOfContent: 0)
        guard try appendReadOnlyTxn(nested, &step, until: end, reply: &reply) else { return false }
        reply.closeField(4, since: start)
      case .requestPut, .requestDeleteRange, nil: continue
      }
      reply.closeField(3, since: start)
    }
    return true
  }
}

extension Etcdserverpb.Compare.View {
  /// The compare's numeric operand; 0 when its kind does not match the target.
  fileprivate var number: Int64 {
    switch (target, targetUnion) {
    case (.version, .version(let number)): number
    case (.create, .createRevision(let number)): number
    case (.mod, .modRevision(let number)): number
    case (.lease, .lease(let number)): number
    default: 0
    }
  }

  /// The compare's value operand; empty when it has another kind.
  fileprivate var bytes: UnsafeRawBufferPointer {
    if case .value(let bytes) = targetUnion { return bytes }
    return UnsafeRawBufferPointer(start: nil, count: 0)
  }

  /// Whether the compare holds for `order`, the sign of the stored value compared with the operand.
  fileprivate func accepts(_ order: Int) -> Bool {
    switch result {
    case .equal: order == 0
    case .greater: order > 0
    case .less: order < 0
    case .notEqual: order != 0
    default: true
    }
  }
}
