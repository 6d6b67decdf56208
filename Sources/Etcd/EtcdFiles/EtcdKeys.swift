import MartletBase
import MartletBoltFile
import MartletMVCC
package import MartletStorage

/// Copies all stored revisions of the keys from an etcd database to a store.
struct EtcdKeys {
  let file: BoltFile?
  let content: EtcdContent
  let path: String

  private(set) var revisionCount = 0
  private(set) var state = StoredState()

  /// A transaction is committed when it has this many bytes.
  private static let transactionBytesMax = 8 << 20

  /// Writes all pairs unchanged, and sets `state`. The caller must store `state` in its last
  /// transaction.
  mutating func load(into storage: TieredStorage, _ report: @escaping ProgressReport) throws {
    guard let file, let keys = content.keys else { return }
    let progress = try ProgressPhase("importing", totalBytes: file.usedBytes, report)
    let start = file.bytesRead
    var count = 0
    var newest: Int64 = 1
    try file.forEach(in: keys) { entry in
      guard !entry.isBucket, let found = EtcdRevision(entry.key) else {
        throw corruption(entry, "a key in bucket \"key\" is not a revision")
      }
      newest = found.revision.main
      // etcdutl marks a raised revision by a record without a pair.
      if entry.value.isEmpty, !found.isTombstone { return }
      let isTombstone = found.isTombstone
      if let problem = StoredPair.problem(entry.value, at: found.revision, isTombstone: isTombstone)
      {
        throw self.corruption(entry, "revision \(found.revision.main): \(problem)")
      }
      count += 1
      storage.append(found.revision, tombstone: isTombstone, bytes: entry.value)
      if storage.activeBytes >= Self.transactionBytesMax {
        try storage.flush()
        try progress.note(file.bytesRead - start)
      }
    }
    try storage.flush()
    try progress.end()
    revisionCount = count
    // A compaction may have removed the newest revisions. etcd then continues after the compacted
    // revision.
    state.compacted = content.compacted
    state.compactionFinished = content.finishedCompaction
    state.current = max(newest, state.compacted, content.scheduledCompaction, 1)
  }

  private func corruption(_ entry: BoltEntry, _ reason: String) -> MigrationError {
    .file(path: path, reason: "damaged at page \(entry.page): \(reason)")
  }
}

extension TieredStorage {
  /// Commits the appended revisions.
  package func flush() throws(StorageError) {
    guard let job = seal(metadata: []) else { return }
    try job.run()
    finish(job)
  }
}
