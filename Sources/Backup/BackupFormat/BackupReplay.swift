import MartletBase
package import MartletMVCC
import MartletRaft
package import MartletReplica
package import MartletStorage

/// A store that was loaded from a base snapshot, and to which segments are applied. Its file is closed with the object,
/// and removed unless `finish` has succeeded.
package final class BackupReplay<Storage: ReplayStorage> {
  private final class File {
    let storage: Storage
    var isKept = false

    init(_ storage: Storage) { self.storage = storage }

    deinit { storage.close(keepsFile: isKept) }
  }

  package let base: BackupObject
  package let isEncrypted: Bool
  private let source: BackupSource
  private let file: File
  private let log: LogReplay
  private let flusher: ReplayFlusher
  /// The latest state that has matched the description in an intact object.
  private(set) var verified: RestorePoint
  /// The segments that were read to their end without an error.
  private(set) var intactSegments: [BackupObject] = []

  /// Takes over `storage`, which must be empty. Throws `ObjectFailure`, or a local error.
  init(
    _ base: BackupObject,
    from source: BackupSource,
    into storage: Storage,
    progress: BackupProgress
  ) throws {
    let file = File(storage)
    let phase = "loading the base snapshot"
    let loaded = try ObjectFailure.attributing(to: base) {
      try LoadedBase(base, from: source.store, keys: source.keys, into: storage) {
        try progress(phase, min($0, base.bytes - 1), base.bytes)
      }
    }
    try progress(phase, base.bytes, base.bytes)
    do {
      log = try LogReplay(loaded.snapshot, in: storage)
    } catch let error as RestoreError {
      let cause = BackupError.damaged(object: base.name, reason: "\(error)")
      throw ObjectFailure(object: base, cause: cause)
    }
    self.base = base
    self.source = source
    self.file = file
    isEncrypted = loaded.isEncrypted
    flusher = ReplayFlusher(log.store, over: storage)
    verified = base.end
  }

  deinit { try? flusher.wait() }

  package var position: StreamPosition { log.position }
  package var tables: ReplicatedTables { log.tables }
  package var store: Store { log.store }
  var excludedStamp: Timestamp? { log.excludedStamp }

  /// Applies the segments, which must continue `position`, up to `limit`. The rest of them is only read, so that no
  /// part of a damaged object is ever used. Throws `ObjectFailure`, or a local error.
  func apply(_ segments: [BackupObject], until limit: ReplayLimit, progress: BackupProgress) throws
  {
    let reader = try SegmentReader(
      segments,
      after: position.index,
      from: source.store,
      keys: source.keys,
      memory: source.memory,
      requiresEncryption: isEncrypted,
      parallelReadsMax: source.parallelReadsMax
    )
    let phase = "replaying the log"
    let totalBytes = segments.storedBytes
    func report() throws {
      try progress(phase, min(reader.storedBytes, totalBytes - 1), totalBytes)
    }
    var isApplying = true
    try ObjectFailure.attributing(to: reader.segment) {
      while let step = try reader.next(whileWaiting: report) {
        switch step {
        case .entries(let entries):
          if isApplying { isApplying = try log.apply(entries, until: limit) }
          if log.needsFlush { try flush() }
        case .checkpoint(let checkpoint):
          try check(checkpoint, isReached: isApplying && !log.isInsideEntry)
        }
        try report()
      }
    }
    try progress(phase, totalBytes, totalBytes)
  }

  private func check(_ checkpoint: Checkpoint, isReached: Bool) throws(BackupError) {
    if isReached {
      try checkpoint.verify(position)
      verified = RestorePoint(checkpoint.position)
    }
    if checkpoint.isEnd { intactSegments.append(checkpoint.object) }
  }

  private func flush() throws(StorageError) {
    try flusher.wait()
    flusher.begin(log.seal())
  }

  /// Returns when no other thread uses the file.
  package func waitForFlush() throws(StorageError) { try flusher.wait() }

  /// The hash of all revisions that compaction keeps.
  func contentHash() throws -> UInt32 {
    try flusher.wait()
    return try store.hash(reader: store.makeReader()).hash
  }

  /// Writes the whole state to the file, without the compacted revisions, and returns the file. It is not synced.
  /// `checkCancellation` is called between the steps.
  package func finish(checkCancellation: () throws -> Void) throws -> Storage {
    repeat {
      try checkCancellation()
      try flush()
      try flusher.wait()
    } while flusher.isCompacting
    file.isKept = true
    return file.storage
  }
}
