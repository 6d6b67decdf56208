import CMartletSupport
import Glibc
import MartletBase
import MartletFiles
import MartletThreads
import Synchronization

// Finds damage in data that no client reads.
extension LMDBStorage {
  /// How much is read between two calls of `pace`.
  private static let scrubStepBytes = 1 << 20

  /// Reads the whole file from the disk, and verifies its pages and records while commits continue. Returns the file's
  /// size. `pace` gets the bytes that were processed since its last call; it may sleep, and cancels by returning false.
  ///
  /// Throws `corrupt`, which also sets `damage`. Throws `cancelled` also when the store ends the scrub as it would end an
  /// export for a backup. Damage to the index only sets `hasDamagedIndex`.
  package func scrub(pace: (_ bytes: Int) -> Bool) throws(StorageError) -> Int {
    if let damage = damage.error { throw damage }
    // The file is read twice before its records are.
    let activity = activities.begin(.scrub, total: bytesOnDisk + bytesOccupied + plainBytes)
    defer { activity.end() }
    return try verifyFile { bytes in
      activity.advance(by: bytes)
      return pace(bytes)
    }
  }

  private func verifyFile(pace: (_ bytes: Int) -> Bool) throws(StorageError) -> Int {
    try dropCachedPagesThatDiffer(pace)
    var unpaced = 0
    func step(_ bytes: Int) -> Bool {
      unpaced += bytes
      guard unpaced >= Self.scrubStepBytes else { return true }
      defer { unpaced = 0 }
      return pace(unpaced)
    }
    // The export keeps the pages of this header from being used again.
    let (file, header, export) = try damage.noting(beginScrub)
    defer { export.end() }
    defer { file.close() }
    do throws(StorageError) {
      try LMDBStructure.check(file.descriptor, header, path: path, pace: step)
    } catch {
      throw export.isCancelled ? .cancelled : damage.note(error)
    }
    try export.checkIndex()
    var next = ChangeRevision.first
    while true {
      var bytes = 0
      let isAtEnd = try export.forEachRevision(from: next) { revision, _, value in
        next = revision.successor
        bytes += RevisionKey.byteCount + value.count
        return bytes < Self.scrubStepBytes
      }
      guard pace(bytes) else { throw .cancelled }
      if isAtEnd { return bytesOnDisk }
    }
  }

  private func beginScrub() throws(StorageError) -> (OpenFile, LMDBHeader, LMDBExport) {
    try writing.withLock { writing throws(StorageError) in
      let environment = try ensureOpen(&writing)
      // After a failed write it is not certain which header the file has.
      guard !writing.hasFailedWrites else { throw .cancelled }
      let file: OpenFile
      do throws(FileError) {
        file = try OpenFile(reading: path)
      } catch {
        throw error.isMissing ? .corrupt(path: path, reason: "it has been removed") : .init(error)
      }
      let header = try environment.checkedHeader(path: path)
      guard try LMDBHeader.newest(file.descriptor, path: path) == header else {
        throw .corrupt(path: path, reason: "it has been replaced")
      }
      return (file, header, try LMDBExport(of: self))
    }
  }

  /// The page cache hides damage on the disk until the next reboot. So the disk is read directly, and where the cache
  /// differs it is dropped. A difference that a commit causes is harmless.
  private func dropCachedPagesThatDiffer(_ pace: (Int) -> Bool) throws(StorageError) {
    let direct = martlet_open_direct(path)
    // Some file systems have no direct access, and tmpfs has no disk.
    guard direct >= 0 else { return }
    defer { Glibc.close(direct) }
    guard let cached = try? OpenFile(reading: path) else { return }
    defer { cached.close() }
    let count = Self.scrubStepBytes
    let buffer = UnsafeMutableRawPointer.allocate(byteCount: 2 * count, alignment: 1 << 16)
    defer { buffer.deallocate() }
    for offset in stride(from: 0, to: FileUtilities.size(of: direct), by: count) {
      let length = pread(direct, buffer, count, offset)
      if length < 0, errno == EINVAL { return }
      if length < 0 || pread(cached.descriptor, buffer + count, count, offset) != length
        || memcmp(buffer, buffer + count, length) != 0
      {
        // The page cache only drops pages that are not mapped.
        dropResidentPages()
        posix_fadvise(cached.descriptor, offset, count, POSIX_FADV_DONTNEED)
      }
      guard pace(count) else { throw .cancelled }
    }
  }
}
