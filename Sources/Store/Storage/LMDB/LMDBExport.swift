import Glibc
package import MartletBase
package import MartletThreads
import Synchronization

/// The purpose of an export, which decides how much space it may retain.
package enum ExportPurpose: Sendable {
  case backup
  case member
}

/// A store's `bytesAllocated`, `bytesOccupied` and `bytesInUse`, and the sum of what flushes have added to it.
package typealias FileGrowth = (allocated: Int, occupied: Int, inUse: Int, flushed: Int)
/// Whether an export must be cancelled.
package typealias ExportJudge = (ExportPurpose, _ start: FileGrowth, _ now: FileGrowth) -> Bool

/// Everything that a store has committed at one moment, metadata and revisions: as a stream of
/// records for another member, which parses it with `RecordParser`, or one by one.
///
/// Every record is verified, and the end is reached only if none is missing. The pieces of an unfinished flush are not part of it.
///
/// It is a read transaction: commits continue and are not part of it, and neither a defragmentation
/// nor an install disturbs it. Until it ends, LMDB reuses no page that was in use when it began, so
/// the file grows by at most what commits write meanwhile. When the store has to reopen its file,
/// because the file has outgrown the map or a header could not be written, it does not wait for the
/// export but cancels it. It also cancels it when a commit finds no space on the disk, and when the
/// file has grown too much because of the export.
package final class LMDBExport: Sendable {
  /// Upper bound for the length of the stream: the records without compression.
  package let bytesMax: Int
  private let storage: LMDBStorage
  private let source: Mutex<ExportCursor?>
  private let cancellation = Cancellation()
  fileprivate let purpose: ExportPurpose
  /// The environment that is read, and the sizes of the store when the export began.
  fileprivate let environment: ObjectIdentifier
  fileprivate let start: FileGrowth

  /// Begins an export of what `storage` has committed at this moment. With `activity`, the store reports its progress, for which
  /// the revisions are expected to be read once, and with `readsLengths` also their lengths.
  package init(
    of storage: LMDBStorage,
    for purpose: ExportPurpose = .backup,
    as activity: Activity.Kind? = nil,
    readsLengths: Bool = false
  ) throws(StorageError) {
    let cancellation = cancellation
    let cursor = try storage.damage.noting { () throws(StorageError) in
      try ExportCursor(storage, cancellation)
    }
    self.storage = storage
    self.purpose = purpose
    environment = ObjectIdentifier(cursor.snapshot.environment)
    start = storage.growth
    bytesMax = cursor.bytesMax
    let cost: Int = ExportCursor.valueCost + (readsLengths ? ExportCursor.lengthCost : 0)
    cursor.activity = activity.map {
      storage.activities.begin($0, total: cost * storage.plainBytes)
    }
    source = Mutex(cursor)
    storage.exports.withLock { $0.append(self) }
  }

  /// Whether the transaction has ended, so that reading throws `cancelled`. Never waits for a read in progress.
  package var isCancelled: Bool { cancellation.isSet.load(ordering: .relaxed) }

  /// The exported value of a metadata key, or nil when there is none.
  package func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    try reading { cursor throws(StorageError) in
      try cursor.snapshot.records.content(of: NamedKey.metadata(key))
    }
  }

  /// Visits the exported metadata keys that begin with `prefix`, in ascending order.
  package func forEachMetadata(
    prefix: String,
    _ visit: MetadataVisitor
  ) throws(StorageError) {
    try reading { cursor throws(StorageError) in
      try cursor.snapshot.records.forEachMetadata(prefix: prefix, visit)
    }
  }

  /// Visits the exported revisions from `first` on, in ascending order, until `visit` returns false. Returns whether
  /// it never did. Visit a few thousand at a time: commits may have to wait for it.
  package func forEachRevision(
    from first: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    try reading { cursor throws(StorageError) in
      try cursor.forEachChange(from: first) { change throws(StorageError) in
        let value = try cursor.snapshot.records.value(of: change)
        return visit(change.revision, value.tombstone, value.bytes)
      }
    }
  }

  /// Visits the lengths of the exported revisions from `first` on, without decompression, until `visit` returns false.
  /// Returns whether it never did. Only `forEachRevision` and `next` prove that no record is missing or outdated.
  package func forEachLength(
    from first: ChangeRevision,
    _ visit: (_ revision: ChangeRevision, _ tombstone: Bool, _ count: Int) -> Bool
  ) throws(StorageError) -> Bool {
    try reading { cursor throws(StorageError) in
      try cursor.forEachChange(from: first, onlyMeasures: true) {
        visit($0.revision, $0.header.isTombstone, $0.header.contentBytes)
      }
    }
  }

  /// Leaves the changes in the stream compressed. Call it before `next`.
  package func keepCompression() {
    source.withLock { $0?.keepsCompression = true }
  }

  /// Writes the next bytes of the stream into `buffer` and returns how many they are. That is less than its length only at
  /// the end.
  package func next(into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
    try reading { cursor throws(StorageError) in try cursor.fill(buffer) }
  }

  /// Verifies the stored index, if there is one. Its damage is noted, but not thrown.
  func checkIndex() throws(StorageError) {
    try reading { cursor throws(StorageError) in
      do throws(StorageError) {
        try cursor.snapshot.scanIndex(isCancelled: { isCancelled }, { _ in })
      } catch {
        guard error.isDamage else { throw error }
      }
    }
  }

  private func reading<Result>(
    _ body: (ExportCursor) throws(StorageError) -> Result
  ) throws(StorageError) -> Result {
    var result: Result?
    try source.withLock { source throws(StorageError) in
      guard let cursor = source else { return }
      result = try storage.damage.noting { () throws(StorageError) in try body(cursor) }
    }
    guard let result else { throw .cancelled }
    return result
  }

  /// Ends the transaction. The export's creator must call this. Later calls of other methods throw
  /// `cancelled`.
  package func end() {
    storage.exports.withLock { exports in exports.removeAll { $0 === self } }
    cancel()
  }

  /// Ends the transaction but leaves the export in the storage's list, which the storage clears itself.
  func cancel() {
    cancellation.isSet.store(true, ordering: .relaxed)
    source.withLock { source in
      source?.close()
      source = nil
    }
  }
}

extension LMDBStorage {
  /// How many exports have not ended. Any thread may ask.
  package var exportCount: Int { exports.withLock { $0.count } }

  fileprivate var growth: FileGrowth {
    (bytesAllocated, bytesOccupied, bytesInUse, bytesFlushed.load(ordering: .relaxed))
  }

  /// The exports that keep pages from being reused. One of a file that has been replaced does not.
  var currentExports: [LMDBExport] {
    let environment = current.withLock { current -> ObjectIdentifier? in
      current.environment.map(ObjectIdentifier.init)
    }
    return exports.withLock { exports in exports.filter { $0.environment == environment } }
  }

  package func cancelExports(where isExcessive: ExportJudge) {
    for export in currentExports where isExcessive(export.purpose, export.start, growth) {
      export.end()
    }
  }

  /// Ends the transactions of all exports.
  func cancelExports() {
    exports.withLock { exports in
      for export in exports { export.cancel() }
      exports = []
    }
  }
}

/// Ends a long read of an export without its lock, for which commits would have to wait.
private final class Cancellation: Sendable {
  let isSet = Atomic<Bool>(false)
}

/// The read transaction of an export, and the position that it has reached.
private final class ExportCursor: @unchecked Sendable {
  // Safe to share: it is used only while the export's lock is held.
  private enum Position {
    case format
    case metadata(from: String)
    case revisions(from: ChangeRevision)
    case end
  }

  /// For the progress: how long it takes to read and send a revision, compared with reading its length.
  static let valueCost: Int = 15
  static let lengthCost: Int = 1

  let bytesMax: Int
  let snapshot: LMDBSnapshot
  var activity: Activity?
  var keepsCompression = false
  private let cancellation: Cancellation
  /// The first revision of an unfinished flush.
  private let end: ChangeRevision
  private var position = Position.format
  /// Records of the stream before `position`, of which `takenBytes` have been handed out.
  private var pending = ByteWriter()
  private var takenBytes = 0
  private var fields = ByteWriter()

  init(_ storage: LMDBStorage, _ cancellation: Cancellation) throws(StorageError) {
    self.cancellation = cancellation
    let (environment, _) = try storage.use()
    var opened: LMDBSnapshot?
    do throws(StorageError) {
      let snapshot = try LMDBSnapshot(of: environment, path: storage.path)
      opened = snapshot
      // The pages in use stand for the metadata, which is never compressed.
      let summary = try snapshot.summary()
      end = try snapshot.records.unfinishedFlush() ?? .last
      bytesMax = snapshot.bytesOccupied &+ summary.plainSpace
      self.snapshot = snapshot
    } catch {
      opened?.close()
      environment.uses.subtract(1, ordering: .releasing)
      throw error
    }
    environment.advise(Int32(MADV_SEQUENTIAL))
  }

  func close() {
    activity?.end()
    snapshot.environment.advise(Int32(MADV_RANDOM))
    snapshot.close()
    snapshot.environment.uses.subtract(1, ordering: .releasing)
  }

  func forEachChange(
    from first: ChangeRevision,
    onlyMeasures: Bool = false,
    _ visit: (StoredChange) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    let cost: Int = onlyMeasures ? Self.lengthCost : Self.valueCost
    var space = 0
    defer { activity?.advance(by: cost * space) }
    var isAtEnd = true
    _ = try snapshot.forEachChange(from: first) { change throws(StorageError) in
      guard change.revision < end else { return false }
      space += RecordSpace.bytes(ofPair: change.header.contentBytes)
      isAtEnd = try visit(change)
      return isAtEnd
    }
    guard isAtEnd, !onlyMeasures else { return isAtEnd }
    try snapshot.checkAllKeys { cancellation.isSet.load(ordering: .relaxed) }
    return true
  }

  func fill(_ buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
    var count = 0
    while count < buffer.count {
      if takenBytes == pending.count {
        if case .end = position { break }
        pending.removeAll()
        takenBytes = 0
        try advance(bytesWanted: buffer.count - count)
      }
      let part = pending.bytes.dropFirst(takenBytes).prefix(buffer.count - count)
      UnsafeMutableRawBufferPointer(rebasing: buffer[count...])
        .copyMemory(from: UnsafeRawBufferPointer(rebasing: part))
      takenBytes += part.count
      count += part.count
    }
    return count
  }

  /// Appends records of one kind to `pending` until it has `bytesWanted`.
  private func advance(bytesWanted: Int) throws(StorageError) {
    switch position {
    case .format:
      if keepsCompression {
        let dictionaries = snapshot.environment.codec.dictionaries.withLock { $0 }
        try RecordStream.appendFormat(with: dictionaries, to: &pending)
      } else {
        try RecordStream.appendFormat(to: &pending)
      }
      position = .metadata(from: "")
    case .metadata(let first):
      position = .revisions(from: .first)
      try snapshot.records.forEachMetadata(from: first) { name, value throws(StorageError) in
        guard pending.count < bytesWanted else {
          position = .metadata(from: name)
          return false
        }
        try RecordStream.append(.metadata(key: name, value: value), to: &pending)
        return true
      }
    case .revisions(let first):
      let isAtEnd = try forEachChange(from: first) { change throws(StorageError) in
        if keepsCompression {
          try RecordStream.append(change, fields: &fields, to: &pending)
        } else {
          let value = try snapshot.records.value(of: change)
          try RecordStream.append(.revision(change.revision, value), to: &pending)
        }
        position = .revisions(from: change.revision.successor)
        return pending.count < bytesWanted
      }
      if isAtEnd { position = .end }
    case .end: break
    }
  }
}
