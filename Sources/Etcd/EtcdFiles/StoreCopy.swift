import MartletBase
package import MartletStorage

extension LMDBStorage {
  /// A transaction of a copy is committed when it has this many bytes.
  private static let copyBytesMax = 8 << 20

  /// Copies all records to an empty store, which encodes them with its own key.
  package func copyRecords(to target: LMDBStorage, _ report: @escaping ProgressReport) throws {
    let totalBytes = bytesInUse
    let progress = try ProgressPhase("restoring", totalBytes: totalBytes, report)
    let storage = TieredStorage(over: target)
    var bytes = 0
    var failure: (any Error)?
    try scanAll { revision, isTombstone, value in
      storage.append(revision, tombstone: isTombstone, bytes: value)
      bytes += value.count
      guard storage.activeBytes >= Self.copyBytesMax else { return true }
      do {
        try storage.flush()
        // Compressed records are larger than the file.
        try progress.note(min(bytes, totalBytes))
      } catch {
        failure = error
      }
      return failure == nil
    }
    if let failure { throw failure }
    try storage.flush()
    var metadata: MetadataChanges = []
    try forEachMetadata(prefix: "") { metadata.append(($0, Array($1))) }
    guard metadata.allSatisfy({ Self.isValidName($0.key) }) else {
      throw StorageError.corrupt(path: path, reason: "a metadata record has an invalid name")
    }
    try target.commit(RevisionBatch(metadata: metadata))
    try progress.end()
  }

  private static func isValidName(_ name: String) -> Bool {
    (1...RevisionBatch.metadataKeyBytesMax).contains(name.utf8.count)
      && name.utf8.allSatisfy { $0 < 0x80 }
  }
}
