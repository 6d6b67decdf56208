import MartletBase
import MartletStorage

/// The directory entry for one record of origins.
struct OriginRecord {
  let first: Int64
  let firstMilliseconds: Int64
  var last: Int64 = 0
  var runCount = 0
  var byteCount = 0
  /// How many changes of its revisions compactions have dropped since the record was written.
  var droppedCount = 0
  /// The encoded record, as long as the store's file may lack it.
  var bytes: [UInt8]?

  var key: String {
    RevisionOrigin.keyPrefix + Hex.encode(first)
  }

  /// Whether enough was dropped to justify a look at every run.
  var needsPruning: Bool { droppedCount * 4 >= runCount }
}

/// The directory of a store's records of origins. Guarded by the store's lock.
///
/// The apply thread appends to the open record, and hands records to the flush until they are stored in their final form.
/// From then on only the flush thread changes them, when it prunes.
final class OriginTable {
  /// The finished records, in ascending order.
  private(set) var closed: [OriginRecord] = []
  /// Changes when `closed` changes in another way than by growing.
  private(set) var version = 0
  /// The newest record, which is empty only when there is no other.
  let open = OriginEncoder()
  /// The newest revision that is stored or part of a flush. Apply thread.
  private var sealedRevision: Int64

  /// Reads the directory from a store with `state`, in which revisions below `compacted` may be missing.
  init(
    reading storage: any RevisionStorage,
    _ state: StoredState,
    compacted: Int64
  )
    throws(StorageError)
  {
    sealedRevision = state.current
    var records: [OriginRecord] = []
    var newest: OriginChunk?
    var isValid = true
    try storage.forEachMetadata(prefix: RevisionOrigin.keyPrefix) { key, value in
      guard let chunk = OriginChunk(value), let head = chunk.runs.first, let end = chunk.runs.last
      else {
        isValid = false
        return
      }
      var record = OriginRecord(first: head.first, firstMilliseconds: head.milliseconds)
      record.last = end.last
      record.runCount = chunk.runs.count
      record.byteCount = value.count
      // The counts are not stored, so the next compaction examines every record that may need it.
      if record.first < compacted { record.droppedCount = record.runCount }
      isValid =
        isValid && record.key == key && record.first > records.last?.last ?? 0
        && record.last <= state.current
      records.append(record)
      newest = chunk
    }
    guard isValid else { throw .corrupt(path: "", reason: "a record of revision times is invalid") }
    guard let newest, let tail = records.popLast() else { return }
    closed = records
    for run in newest.runs { _ = open.append(run, of: newest, fullBytes: .max) }
    open.noteDroppedChanges(tail.droppedCount)
  }

  /// Adds a record that `open` has finished.
  func append(_ record: OriginRecord) { closed.append(record) }

  /// Returns the records that have changed since the last call.
  func takeChanges() -> MetadataChanges {
    guard let newest = open.record, newest.last > sealedRevision else { return [] }
    let unchanged = closed.countOfPrefix { $0.last <= sealedRevision }
    sealedRevision = newest.last
    return (closed[unchanged...] + [newest]).map { ($0.key, $0.bytes) }
  }

  /// Frees the bytes of the finished records that a flush up to `revision` has stored.
  func releaseRecords(through revision: Int64) {
    var place = closed.countOfPrefix { $0.last <= revision } - 1
    while place >= 0, closed[place].bytes != nil {
      closed[place].bytes = nil
      place -= 1
    }
  }

  // MARK: Lookup

  /// The last record that begins at or before `revision`.
  func record(notAfter revision: Int64) -> OriginRecord? {
    if let first = open.firstRevision, first <= revision { return open.record }
    let count = closed.countOfPrefix { $0.first <= revision }
    return count > 0 ? closed[count - 1] : nil
  }

  /// The last record that begins at or before `time`, and the first revision of the record after it.
  func record(notAfter time: Timestamp) -> (record: OriginRecord, next: Int64?)? {
    if let first = open.firstMilliseconds, first <= time.milliseconds {
      return open.record.map { ($0, nil) }
    }
    let count = closed.countOfPrefix { $0.firstMilliseconds <= time.milliseconds }
    return count > 0 ? (closed[count - 1], firstRevision(ofRecord: count)) : nil
  }

  /// The time of the oldest revision that has one.
  var firstTime: Timestamp {
    Timestamp(milliseconds: closed.first?.firstMilliseconds ?? open.firstMilliseconds ?? 0)
  }

  /// The open record counts as the one after the last finished record.
  func firstRevision(ofRecord place: Int) -> Int64? {
    place < closed.count ? closed[place].first : open.firstRevision
  }

  // MARK: Pruning

  func noteDropped(_ changes: ArraySlice<ChangeRevision>) {
    guard let openFirst = open.firstRevision else { return }
    for change in changes {
      if change.main >= openFirst {
        open.noteDroppedChanges(1)
      } else {
        let count = closed.countOfPrefix { $0.first <= change.main }
        if count > 0 { closed[count - 1].droppedCount += 1 }
      }
    }
  }

  /// The next stored records to rewrite: some that need pruning, together with their neighbors below `smallBytes`.
  func recordsToPrune(countMax: Int, smallBytes: Int) -> Range<Int>? {
    guard var start = closed.firstIndex(where: { $0.needsPruning }), closed[start].bytes == nil
    else { return nil }
    var end = start + 1
    if start > 0, closed[start - 1].byteCount < smallBytes { start -= 1 }
    while end < closed.count, end - start < countMax, closed[end].bytes == nil,
      closed[end].needsPruning || closed[end].byteCount < smallBytes
    {
      end += 1
    }
    return start..<end
  }

  func replace(_ places: Range<Int>, with records: [OriginRecord]) {
    closed.replaceSubrange(places, with: records)
    version += 1
  }
}
