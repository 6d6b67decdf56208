import MartletBase
import MartletProto
import MartletStorage
import Synchronization

/// One read: at which revision, through which reader, and whether the store's lock is held anyway.
///
/// On the apply thread the batch holds the lock and the newest state is read. Elsewhere the lock is
/// taken for the moment of resolving keys, a chunk at a time; a pin keeps compaction away from the
/// revision in between.
struct ReadContext {
  let store: Store
  let reader: StoreReader
  /// The revision that the response's header names and that a request for "now" reads.
  let revision: Int64
  /// The compacted revision when the read began.
  let compacted: Int64
  let isApply: Bool
  /// The slot in `Store.pins` that holds all history during the read, if there is one.
  var pin: Int?
  /// How many changes of the revision after the wanted one `resolve` sees: those that preceded the read in its txn.
  var laterChangeCount: UInt32 = 0

  @inline(__always)
  func withIndex<Result>(_ body: (KeyIndex) -> Result) -> Result {
    if isApply { return body(store.index) }
    store.lock.lockForReading()
    defer { store.lock.unlock() }
    return body(store.index)
  }

  /// The revision that a range asks for. Throws `.futureRevision` or `.compacted`.
  func readRevision(_ request: Etcdserverpb.RangeRequest.View) throws(StoreError) -> Int64 {
    if request.revision > revision { throw .futureRevision }
    let wanted = request.revision <= 0 ? revision : request.revision
    if wanted < compacted || store.rangeCompactions.forbid(request) { throw .compacted }
    return wanted
  }

  /// Resolves up to `limit` further keys of `span` into the reader's chunk, going on after the
  /// reader's last key when `continuing`. Returns whether the span may hold more. With `keysOnly`, it also encodes
  /// the pairs that the index knows.
  func resolve(
    _ span: KeySpan,
    at wanted: Int64,
    limit: Int,
    continuing: Bool,
    keysOnly: Bool = false
  ) -> Bool {
    let limit = min(limit, StoreReader.chunkKeysMax)
    reader.chunkCount = 0
    if keysOnly { reader.indexedPairs.removeAll() }
    return withIndex { index in
      var isFull = false
      var last: KeyRecord?
      let start: UnsafeRawBufferPointer? = continuing ? reader.lastKey.bytes : nil
      index.scan(span, at: wanted, plus: laterChangeCount, after: start) { record, change in
        if reader.chunkCount == limit {
          isFull = true
          return false
        }
        var key = Self.resolved(record, change)
        if keysOnly, change == record.newest { key.indexedPair = encodeWithoutValue(record) }
        reader.chunk[reader.chunkCount] = key
        reader.chunkCount += 1
        last = record
        return true
      }
      reader.visitedKeyCount += reader.chunkCount
      if isFull, let last {
        reader.lastKey.removeAll()
        reader.lastKey.append(last.key)
      }
      return isFull
    }
  }

  /// Appends a key's newest pair to the reader's `indexedPairs`, and returns its place. That is empty if the stored pair has to be
  /// read instead.
  private func encodeWithoutValue(_ record: KeyRecord) -> Range<Int> {
    let start = reader.indexedPairs.count
    // A lease that is being revoked loses its keys before they are deleted.
    guard start + record.key.count <= Self.indexedPairsBytesMax,
      let lease = record.hasLease ? store.leases?.lease(of: record.key)?.rawValue : 0
    else { return 0..<0 }
    KeyValueParts(
      key: record.key,
      createRevision: record.createMain,
      modRevision: record.modMain,
      version: record.version,
      lease: lease
    ).encode(into: &reader.indexedPairs)
    let place = start..<reader.indexedPairs.count
    // A response is measured before it is sent, so both ways must give the same length, also for an imported pair.
    let valueField = IndexEntry.fieldBytes(ofValue: max(0, record.dataBytes - record.key.count))
    return place.count + valueField == record.pairBytes ? place : 0..<0
  }

  private static let indexedPairsBytesMax = 1 << 20

  @inline(__always)
  static func resolved(_ record: KeyRecord, _ change: KeyChange) -> ResolvedKey {
    let isNewest = record.modMain == change.main && record.modSub == change.sub
    return ResolvedKey(
      main: change.main,
      sub: change.sub,
      createMain: isNewest ? record.createMain : 0,
      version: isNewest ? record.version : 0,
      pairBytes: isNewest ? record.pairBytes : 0
    )
  }

  /// Keys in `span` at `wanted`: by the tree's counts, which are corrected in steps for a past revision.
  func count(_ span: KeySpan, at wanted: Int64) -> Int {
    let quick = withIndex { index in
      // Within a batch, what the txn at hand has done so far counts as well. Outside, a long change may be in progress.
      wanted >= (isApply ? revision : index.root.liveSince) ? index.liveCount(in: span) : nil
    }
    if let quick { return quick }
    var total = countStep(span, at: wanted)
    while let next = total.next {
      let rest = next.withUnsafeBytes { countStep(span.starting(at: $0), at: wanted) }
      total.count += rest.count
      total.next = rest.next
    }
    return total.count
  }

  private func countStep(_ span: KeySpan, at wanted: Int64) -> KeyIndex.CountStep {
    let step = withIndex { $0.countStep(in: span, at: wanted, visitsMax: Self.countStepKeys) }
    reader.visitedKeyCount += step.visitedCount
    noteSteps(step.visitedCount)
    return step
  }

  /// More keys than a delete removes between two pauses, so that a count overtakes it.
  private static let countStepKeys = 2 * Store.stepsPerPause
}

extension Store {
  /// Runs `body` with the store's generation, and again from its beginning if a snapshot was installed meanwhile.
  @inline(__always)
  func repeatingAfterInstall<Result>(
    _ body: (_ generation: Int) throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    while true {
      let before = generation
      let result = try validated(since: before) { () throws(StoreError) in try body(before) }
      if let result { return result }
    }
  }

  /// Runs a read, and returns nil if a snapshot was installed since `generation` was as given. Once the store is known to be
  /// damaged, every read throws `.corrupt`, because a change may have been applied in part.
  @inline(__always)
  func validated<Result>(
    since before: Int,
    _ read: () throws(StoreError) -> Result
  ) throws(StoreError) -> Result? {
    let result: Result
    do throws(StoreError) {
      result = try read()
    } catch {
      guard isUnchanged(since: before) else { return nil }
      if error == .corrupt { noteMissingPair() }
      throw error
    }
    guard damage.error == nil else { throw .corrupt }
    return isUnchanged(since: before) ? result : nil
  }

  /// Reports damage that the storage cannot see: the index names a pair that it does not have, or that is malformed.
  func noteMissingPair() {
    damage.note(.corrupt(path: "the store", reason: "a key-value pair is missing or malformed"))
  }

  /// Whether no snapshot was installed since `generation` was as given, nor is being installed.
  @inline(__always)
  func isUnchanged(since before: Int) -> Bool {
    generation == before
  }

  /// Runs `body` as `repeatingAfterInstall` does. What it has appended is kept only if it returns true.
  @inline(__always)
  func appendWhole(
    to reply: inout ByteWriter,
    _ body: (inout ByteWriter) throws(StoreError) -> Bool
  ) throws(StoreError) -> Bool {
    let start = reply.count
    var isWhole = false
    defer { if !isWhole { reply.truncate(to: start) } }
    isWhole = try repeatingAfterInstall { _ throws(StoreError) in
      reply.truncate(to: start)
      return try body(&reply)
    }
    return isWhole
  }

  /// Runs `body` as `repeatingAfterInstall` does, with a context that reads the newest revision.
  func withReadContext<Result>(
    _ reader: StoreReader,
    _ body: (ReadContext) throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    try repeatingAfterInstall { _ throws(StoreError) in try withOneContext(reader, body) }
  }

  /// One attempt of `withReadContext`. Its result is invalid if a snapshot was installed meanwhile.
  func withOneContext<Result>(
    _ reader: StoreReader,
    _ body: (ReadContext) throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    reader.begin()
    lock.lockForReading()
    let pin = pins.pin(max(compacted, 0))
    let context = ReadContext(
      store: self,
      reader: reader,
      revision: current,
      compacted: compacted,
      isApply: false,
      pin: pin
    )
    lock.unlock()
    defer {
      reader.end()
      pins.unpin(pin)
    }
    return try body(context)
  }
}
