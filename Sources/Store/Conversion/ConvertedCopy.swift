import Glibc
import MartletBase
import MartletFiles
import MartletMemberFiles
import MartletStorage

/// Receives the progress of a phase, in bytes. When it throws, the conversion is cancelled and removes its files.
package typealias ConversionProgress = (_ phase: String, _ doneBytes: Int, _ totalBytes: Int) throws
  -> Void

/// The copy of an `OldStore` in the current format, in a folder of its own.
struct ConvertedCopy {
  let original: OldStore
  let folder: String
  let encoding: StoreEncoding
  /// Without the changes, only metadata may be read from the copy.
  var hasChanges: Bool = true
  private var written = ContentHash()

  /// The size of a transaction, and the distance between two reports.
  private var stepBytes: Int { original.memory.conversionStepBytes }

  init(of original: OldStore, in folder: String, _ encoding: StoreEncoding) {
    self.original = original
    self.folder = folder
    self.encoding = encoding
  }

  var path: String { "\(folder)/\(DataDirectory.databaseName)" }

  /// The copy is durable when this returns.
  mutating func write(_ progress: ConversionProgress) throws {
    try Files.createDirectories(folder)
    var options = LMDBStorage.Options(memory: original.memory)
    options.encoding = encoding
    options.syncsCommits = false
    options.cacheBytes = 0
    let total: Int = original.size.plainBytes
    try progress("converting", 0, total)
    var hash = ContentHash()
    try attributingDamage {
      let copy = try LMDBStorage(path: path, options: options)
      defer { copy.close() }
      try writeMetadata(to: copy, &hash)
      if hasChanges {
        try writeChanges(to: copy, &hash) { try progress("converting", min($0, total), total) }
      }
      try copy.sync()
    }
    written = hash
    try progress("converting", total, total)
  }

  private func writeMetadata(to copy: LMDBStorage, _ hash: inout ContentHash) throws {
    var batch: MetadataChanges = []
    var committedBytes: Int = 0
    try original.forEachMetadata { name, value in
      hash.add(name, value)
      batch.append((name, [UInt8](value)))
      guard hash.plainBytes - committedBytes >= stepBytes else { return }
      try copy.commit(RevisionBatch(metadata: exchange(&batch, with: [])))
      committedBytes = hash.plainBytes
    }
    try copy.commit(RevisionBatch(metadata: batch))
  }

  private func writeChanges(
    to copy: LMDBStorage,
    _ hash: inout ContentHash,
    didWrite: (_ plainBytes: Int) throws -> Void
  ) throws {
    let storage = TieredStorage(over: copy)
    func flush() throws {
      guard let job = storage.seal(metadata: []) else { return }
      try job.run()
      storage.finish(job)
    }
    try original.forEachChange { revision, value in
      hash.add(revision, value)
      storage.append(revision, tombstone: value.tombstone, bytes: value.bytes)
      guard storage.activeBytes >= stepBytes else { return }
      try flush()
      try didWrite(hash.plainBytes)
    }
    try flush()
  }

  /// Reads the copy from the disk, and throws unless it has exactly the records that were read from the original.
  func verify(_ progress: ConversionProgress) throws {
    let total: Int = written.plainBytes
    try progress("comparing", 0, total)
    // The page cache would hide a write that the disk has lost.
    let file = try OpenFile(reading: path)
    posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_DONTNEED)
    file.close()
    var found = ContentHash()
    try attributingDamage {
      let copy = try LMDBStorage.inspecting(path, key: encoding.key, isVerified: false)
      defer { copy.close() }
      try copy.forEachMetadata(prefix: "") { found.add($0, $1) }
      var reportedBytes: Int = 0
      var cancellation: (any Error)?
      try copy.scanAll { revision, isTombstone, bytes in
        found.add(revision, RevisionValue(bytes: bytes, tombstone: isTombstone))
        guard found.plainBytes - reportedBytes >= stepBytes else { return true }
        reportedBytes = found.plainBytes
        do { try progress("comparing", min(reportedBytes, total), total) } catch {
          cancellation = error
        }
        return cancellation == nil
      }
      if let cancellation { throw cancellation }
    }
    guard found.value == written.value else { throw failure("the copy differs from the original") }
    try progress("comparing", total, total)
  }

  /// Removes the folder after `error`, and returns the error to report.
  func discard(after error: any Error) -> any Error {
    Files.removeTree(folder)
    var isDiskFull: Bool = (error as? FileError)?.isDiskFull ?? false
    if case StorageError.diskFull = error { isDiskFull = true }
    guard isDiskFull else { return error }
    let parent: String = Files.parent(of: folder)
    return SpaceShortage(
      in: parent,
      neededBytes: original.size.bytesOfCopy(compresses: encoding.compresses),
      freeBytes: DiskSpace.freeBytes(at: parent) ?? 0
    )
  }

  /// Damage to the copy says nothing about the original, and must not start a repair.
  private func attributingDamage(_ body: () throws -> Void) throws {
    do {
      try body()
    } catch StorageError.corrupt(path, let reason), StorageError.notAStore(path, let reason) {
      throw failure("the copy is damaged: \(reason)")
    }
  }

  private func failure(_ reason: String) -> StorageError {
    .io(during: "converting \(original.path)", code: EIO, reason: reason)
  }
}
