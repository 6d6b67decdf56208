import MartletBase
import MartletBoltFile
import MartletConversion
import MartletCrypto
package import MartletEtcdFiles
import MartletMVCC
package import MartletMemberFiles
import MartletStorage

/// The information that `snapshot status` prints.
package struct SnapshotStatus: Sendable {
  /// The CRC-32C of all records. For files of etcd it is the same as etcd's tools print.
  package var hash: UInt32
  package var revision: Int64
  /// The number of records of all kinds. For a snapshot with a storage version it is the number of
  /// existing keys, because etcd's tools of those releases count them that way.
  package var recordCount: Int
  /// The version of the file's schema, which etcd 3.6 and later write. Empty for older files and for
  /// those of Martlet.
  package var storageVersion = ""
  /// The size of the database, in bytes.
  package var sizeBytes: Int

  /// Reads the whole file. Throws when its SHA-256 is wrong, but accepts a file without one, which may
  /// be a copy from a data directory. Throws `MigrationError` or `StorageError`.
  package init(
    of source: SnapshotSource,
    keyring: Keyring? = nil,
    _ report: @escaping ProgressReport
  ) throws {
    try source.verify(skips: source.digest == nil, report)
    switch source.kind {
    case .etcd:
      self = try MigrationError.readingBolt(at: source.path) { try Self(etcd: source, report) }
    case .martlet: self = try Self(martlet: source, keyring, report)
    }
  }

  private init(etcd source: SnapshotSource, _ report: @escaping ProgressReport) throws {
    let file = try source.openBolt()
    // The file is read twice: first its structure is checked, then the records are read.
    let progress = try ProgressPhase("reading", totalBytes: 2 * file.usedBytes, report)
    try file.check()
    let storageVersion = try EtcdContent.storageVersion(in: file)
    var liveKeys: Set<[UInt8]> = []
    var hash = UInt32(0)
    var count = 0
    var revision = Int64(0)
    try file.forEachBucket { name, bucket in
      name.withUnsafeBytes { hash = Checksum.add($0, to: hash) }
      let isKeys = name == Array(EtcdBucket.key.utf8)
      let isMeta = name == Array(EtcdBucket.meta.utf8)
      try file.forEach(in: bucket) { entry in
        hash = Checksum.add(entry.key, to: hash)
        if !entry.isBucket { hash = Checksum.add(entry.value, to: hash) }
        count += 1
        if isMeta, !entry.isBucket, entry.key.elementsEqual(EtcdKey.scheduledCompaction.utf8) {
          // After a restore with --bump-revision, the compacted revision is newer than every record.
          revision = max(revision, EtcdRevision(entry.value)?.revision.main ?? 0)
        }
        if isKeys {
          let found = EtcdRevision(entry.key)
          revision = found?.revision.main ?? revision
          if !storageVersion.isEmpty, let key = StoredPair.key(of: entry.value) {
            if found?.isTombstone == true {
              liveKeys.remove(Array(key))
            } else {
              liveKeys.insert(Array(key))
            }
          }
          if count & 0xFFF == 0 { try progress.note(file.bytesRead) }
        }
      }
    }
    try progress.end()
    self.hash = hash
    self.revision = revision
    self.storageVersion = storageVersion
    recordCount = storageVersion.isEmpty ? count : liveKeys.count
    sizeBytes = file.usedBytes
  }

  private init(
    martlet source: SnapshotSource,
    _ keyring: Keyring?,
    _ report: @escaping ProgressReport
  ) throws {
    let base = try source.openStore(keyring: keyring, report)
    defer { base.close() }
    let summary = try StoreSummary(reading: base, path: source.path)
    let progress = try ProgressPhase("reading", totalBytes: source.contentBytes, report)
    var hash = UInt32(0)
    var count = 0
    var bytes = 0
    var stopped: (any Error)?
    try base.forEachMetadata(prefix: "") { key, value in
      Array(key.utf8).withUnsafeBytes { hash = Checksum.add($0, to: hash) }
      hash = Checksum.add(value, to: hash)
      count += 1
    }
    try base.scanAll { revision, isTombstone, value in
      EtcdRevision(revision, isTombstone: isTombstone).withBytes {
        hash = Checksum.add($0, to: hash)
      }
      hash = Checksum.add(value, to: hash)
      count += 1
      bytes += value.count
      guard count & 0xFFF == 0 else { return true }
      do {
        try progress.note(min(bytes, source.contentBytes))
        return true
      } catch {
        stopped = error
        return false
      }
    }
    if let stopped { throw stopped }
    try progress.end()
    self.hash = hash
    recordCount = count
    revision = summary.state.current
    sizeBytes = source.contentBytes
  }
}

extension SnapshotSource {
  /// Opens the file as a read-only store. Its kind must be `martlet`. `parent` is that of `inspectingAnyFormat`.
  func openStore(
    keyring: Keyring?,
    scratchIn parent: String? = nil,
    _ report: @escaping ProgressReport
  ) throws -> LMDBStorage {
    func open(key: SecretKey?) throws -> LMDBStorage {
      try .inspectingAnyFormat(path, key: key, scratchIn: parent, forwarding(to: report))
    }
    do {
      do {
        return try open(key: nil)
      } catch StorageError.keyRequired {
        return try open(key: keyring?.dataKey(forStoreAt: path))
      }
    } catch let error as StorageError {
      throw MigrationError(error, of: self)
    }
  }
}
