package import MartletBase
package import MartletProto
import MartletStorage
import Synchronization

// Changes: apply thread, inside a batch. Each function appends the whole response message to
// `reply`, or throws with nothing written and nothing changed.
extension Store {
  /// Throws `.leaseNotFound`, `.keyNotFound` or `.limitExceeded`.
  ///
  /// Pairs beyond the first `pairBytesMax` bytes are encoded later: then the whole
  /// response is in the pieces returned, and nothing is appended. Nil omits all pairs, for a response that no client reads.
  @discardableResult
  package func put(
    _ request: Etcdserverpb.PutRequest.View,
    header: ResponseHeader,
    reply: inout ByteWriter,
    pairBytesMax: Int? = .max
  ) throws(StoreError) -> ResponsePieces? {
    if request.lease != 0 { try checkLease(request.lease) }
    if request.ignoreValue || request.ignoreLease { try checkExists(request.key) }
    if let prefixes { try checkLimits(request, prefixes) }
    let main = current + 1
    let start = reply.count
    header.write(revision: Revision(main), into: &reply)
    var change = WriteTransaction(
      main: main,
      later: DeferredPairs(start: start, bytesMax: pairBytesMax)
    )
    applyPut(request, in: &change, reply: &reply)
    advance(to: main)
    precondition(reply.count > start)
    return change.later.takePieces(from: &reply)
  }

  /// See `put` for `pairBytesMax` and what is returned.
  @discardableResult
  package func deleteRange(
    _ request: Etcdserverpb.DeleteRangeRequest.View,
    header: ResponseHeader,
    reply: inout ByteWriter,
    pairBytesMax: Int? = .max
  ) throws(StoreError) -> ResponsePieces? {
    let start = reply.count
    var change = WriteTransaction(
      main: current + 1,
      later: DeferredPairs(start: start, bytesMax: pairBytesMax)
    )
    // The header's revision depends on whether the range has any key to delete.
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    let finds = containsLive(span)
    header.write(revision: Revision(finds ? change.main : current), into: &reply)
    applyDelete(request, in: &change, reply: &reply)
    precondition(finds == (change.count > 0))
    if change.count > 0 { advance(to: change.main) }
    return change.later.takePieces(from: &reply)
  }

  /// Deletes the keys in this order, in one revision. It makes no revision if none of them exists.
  package func delete(_ keys: [UnsafeRawBufferPointer]) {
    var change = WriteTransaction(main: current + 1)
    events.limit(addingDeletions: keys.count)
    change.beginDeletion(count: keys.count)
    for key in keys {
      if let record = index.find(key), record.isLive { delete(record, in: &change) }
    }
    change.endDeletion(into: storage)
    if change.count > 0 { advance(to: change.main) }
  }

  /// Makes `revision` the compacted one. Throws `.compacted` or `.futureRevision`.
  package func compact(
    _ request: Etcdserverpb.CompactionRequest.View,
    header: ResponseHeader,
    reply: inout ByteWriter
  ) throws(StoreError) {
    try compact(Revision(request.revision))
    header.write(revision: Revision(current), into: &reply)
  }

  func containsLive(_ span: KeySpan) -> Bool {
    if span.shape == .single { return index.find(span.key)?.isLive == true }
    return index.liveCount(in: span) > 0
  }

  func checkLease(_ lease: Int64) throws(StoreError) {
    guard let leases, leases.exists(LeaseID(lease)) else { throw .leaseNotFound }
  }

  func checkExists(_ key: UnsafeRawBufferPointer) throws(StoreError) {
    guard index.find(key)?.isLive == true else { throw .keyNotFound }
  }
}

// The steps that requests and txn operations share. Checks come before them, so only damage can make them fail.
extension Store {
  /// Puts one pair and appends the response's fields after the header.
  func applyPut(
    _ request: Etcdserverpb.PutRequest.View,
    in change: inout WriteTransaction,
    reply: inout ByteWriter
  ) {
    var value = request.value
    var lease = request.lease
    if request.prevKV {
      let none = UnsafeRawBufferPointer(start: nil, count: 0)
      appendPreviousPairs(key: request.key, rangeEnd: none, field: 2, in: &change, reply: &reply)
    }
    if request.ignoreValue || request.ignoreLease,
      let record = index.find(request.key), record.isLive, let pair = readPair(of: record)
    {
      if request.ignoreValue { value = pair.value }
      if request.ignoreLease { lease = pair.lease }
    }
    let liveBefore = index.liveSpace
    let amountBefore = index.liveAmount
    let life = index.put(
      request.key,
      main: change.main,
      sub: change.count,
      hasLease: lease != 0
    )
    let parts = KeyValueParts(
      key: request.key,
      createRevision: life.createMain,
      modRevision: change.main,
      version: life.version,
      value: value,
      lease: lease
    )
    let size: Int = writer.append(parts, isTombstone: false, in: &change, to: storage, &events)
    index.noteLastPut(pairBytes: size, framingBytes: size - request.key.count - value.count)
    prefixes?.add(index.liveAmount - amountBefore, to: request.key)
    let liveGrowth: Int = index.liveSpace - liveBefore
    space.addPut(of: request.key, at: change.main, pairBytes: size, liveGrowth: liveGrowth)
    StoreStatistics.add(1, to: statistics.putCounter)
    StoreStatistics.add(request.key.count + value.count, to: statistics.putBytesCounter)
    if life.hadLease || lease != 0, let leases {
      if life.hadLease { leases.detach(request.key) }
      if lease != 0 { leases.attach(request.key, to: LeaseID(lease)) }
    }
  }

  /// Deletes a range and appends the response's fields after the header.
  func applyDelete(
    _ request: Etcdserverpb.DeleteRangeRequest.View,
    in change: inout WriteTransaction,
    reply: inout ByteWriter
  ) {
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    let single: KeyRecord? = span.shape == .single ? index.find(span.key) : nil
    let count: Int =
      span.shape == .single ? (single?.isLive == true ? 1 : 0) : index.liveCount(in: span)
    guard count > 0 else { return }
    reply.append(field: 2, varint: Int64(count))
    if request.prevKV {
      appendPreviousPairs(
        key: request.key,
        rangeEnd: request.rangeEnd,
        field: 3,
        in: &change,
        reply: &reply
      )
    }
    if let single { return delete(single, in: &change) }
    events.limit(addingDeletions: count)
    change.beginDeletion(count: count)
    // Loaded once, which saves a retain and a release per key.
    let space = space
    index.deleteAll(in: span, main: change.main, sub: change.count) {
      storeTombstone(of: $0, in: &change, space)
    } endLeaf: {
      noteSteps($0)
    }
    change.endDeletion(into: storage)
  }

  private func delete(_ record: KeyRecord, in change: inout WriteTransaction) {
    let key = record.key
    let spaceBefore = index.liveSpace
    let bytesBefore = index.liveDataBytes
    let hadLease = index.delete(key, main: change.main, sub: change.count)
    let deleted = KeyIndex.DeletedKey(
      key: key,
      space: spaceBefore - index.liveSpace,
      dataBytes: bytesBefore - index.liveDataBytes,
      hadLease: hadLease
    )
    storeTombstone(of: deleted, in: &change, space)
    noteSteps(1)
  }

  /// Writes the tombstone of a key that the index has just deleted, and updates the accounts and the key's lease. The key's bytes
  /// must be those in the index.
  @inline(__always)
  private func storeTombstone(
    of deleted: KeyIndex.DeletedKey,
    in change: inout WriteTransaction,
    _ space: SpaceLedger
  ) {
    prefixes?.add(PrefixAmount(bytes: -deleted.dataBytes, keys: -1), to: deleted.key)
    let size: Int =
      writer.borrow(deleted.key, from: index, pins: pins, in: &change, &events)
      ?? writer.append(
        KeyValueParts(key: deleted.key),
        isTombstone: true,
        in: &change,
        to: storage,
        &events
      )
    space.addTombstone(
      of: deleted.key,
      at: change.main,
      pairBytes: size,
      liveGrowth: -deleted.space
    )
    StoreStatistics.add(1, to: statistics.deleteCounter)
    if deleted.hadLease { leases?.detach(deleted.key) }
  }

  /// Reads the newest pair of a key. If that fails, the store is damaged: the change is finished without the pair, and
  /// neither it nor its response is ever seen, because `damage` stops reads, commits and the replica.
  func readPair(of record: KeyRecord) -> KeyValueBytes? {
    let pair = (try? applyReader.pair(record.modMain, record.modSub)).flatMap(KeyValueBytes.init)
    if pair == nil { noteMissingPair() }
    return pair
  }
}
