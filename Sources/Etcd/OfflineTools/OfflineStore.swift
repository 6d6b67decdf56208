import Glibc
import MartletBase
import MartletBoltFile
import MartletConversion
import MartletCrypto
package import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage

/// A store that is read without a server. It is in the data directory of a member that is not running,
/// or in a snapshot file of Martlet or etcd. Nothing in these is changed.
package final class OfflineStore {
  /// The source of the store.
  package enum Origin: Sendable {
    /// The data directory. `logDirectory` is given when the member has its log elsewhere.
    case dataDirectory(String, logDirectory: String? = nil)
    case file(SnapshotSource)
  }

  let base: LMDBStorage
  let path: String
  let summary: StoreSummary
  /// The number of requests in the log of a data directory that are not in its store yet.
  package let unappliedCount: Int
  /// Locks the data directory as long as the store is open.
  let directory: DataDirectory?
  /// The log as the member would recover it, with the entries that it had written but not synced; nil for a file.
  private(set) lazy var log: Result<RestoredState?, any Error> = Result {
    guard let directory, let own = directory.identity, let applied = summary.metadata?.applied
    else { return nil }
    return try Recovery.restore(
      log: SegmentedLog.read(
        directory: directory.logPath,
        files: PosixFileSystem(),
        metadata: LogMetadata(clusterID: own.clusterID, memberID: own.memberID),
        key: base.encoding.key,
        from: applied.index
      ),
      applied: applied,
      installed: base.metadata(StoredMetadata.installKey).map { try LogMark(decoding: $0) }
    ).state
  }

  /// Throws `MigrationError`, `DataDirectoryError` (`inUse` when a server uses the directory),
  /// `StorageError` or `LogError`. Without `countsUnapplied`, it does not read the log, and the count is 0.
  package init(
    _ origin: Origin,
    keyring: Keyring? = nil,
    countsUnapplied: Bool = true,
    _ report: @escaping ProgressReport
  ) throws {
    var key: SecretKey?
    switch origin {
    case .dataDirectory(let path, let logDirectory):
      let directory = try OfflineDirectory.open(path, logDirectory: logDirectory)
      key = try directory.readDataKey(with: keyring)
      base = try LMDBStorage.inspectingAnyFormat(
        directory.databaseFile,
        key: key,
        forwarding(to: report)
      )
      self.path = directory.databaseFile
      self.directory = directory
    case .file(let source):
      try source.verify(skips: source.digest == nil, report)
      path = source.path
      directory = nil
      switch source.kind {
      case .martlet:
        base = try source.openStore(keyring: keyring, report)
      case .etcd:
        let temporary = try TemporarySpace().createDirectory(prefix: "martletutl-\(getpid())-")
        // The open store stays usable after its file has been removed.
        defer { Files.removeTree(temporary) }
        key = keyring.map { _ in .random() }
        base = try Self.bring(source, into: "\(temporary)/store.mdb", key: key, report)
      }
    }
    do {
      summary = try StoreSummary(reading: base, path: path)
      let applied = summary.metadata?.applied.index ?? .zero
      if let directory, countsUnapplied {
        unappliedCount = try OfflineDirectory.unappliedCount(directory, key: key, after: applied)
      } else {
        unappliedCount = 0
      }
    } catch {
      base.close()
      throw error
    }
  }

  deinit {
    base.close()
    directory?.close()
  }

  /// Makes a store with the whole content of an etcd file.
  private static func bring(
    _ source: SnapshotSource,
    into path: String,
    key: SecretKey?,
    _ report: @escaping ProgressReport
  ) throws -> LMDBStorage {
    do {
      return try MigrationError.readingBolt(at: source.path) {
        let file = try source.openBolt()
        let content = try EtcdContent(reading: file, path: source.path)
        let members = try MemberTable(of: content.members)
        let base = try LMDBStorage(path: path, key: key)
        let loading = EtcdLoading(content, in: file, path: source.path)
        _ = try loading.run(into: base, members: members, report)
        return base
      }
    } catch is MembershipError {
      throw MigrationError.file(path: source.path, reason: "the member list is inconsistent")
    }
  }
}

extension LMDBStorage {
  convenience init(path: String, key: SecretKey?) throws(StorageError) {
    var options = Options()
    options.encoding.key = key
    try self.init(path: path, options: options)
  }
}

extension RecoveredEntry {
  /// Nil if the content cannot be decoded.
  var decoded: Entry? {
    Payload(kind: kind, data: data).map { Entry(term: term, index: index, payload: $0) }
  }
}

/// Opens the data directory of a member that is not running.
enum OfflineDirectory {
  /// Opens and locks the directory. Throws `MigrationError.file` when it is not one of Martlet's.
  static func open(_ path: String, logDirectory: String? = nil) throws -> DataDirectory {
    try checkExists(path, logDirectory: logDirectory)
    let record = RepairRecord(
      reading: RepairFiles(dataDirectory: path).record,
      hasStagedFiles: false
    )
    if let record, record.step != .restored {
      throw MigrationError.file(
        path: path,
        reason:
          "the member awaits repair, so its data is incomplete or damaged; `martletutl set-aside "
          + "restore` puts its own files back into use"
      )
    }
    let directory = try DataDirectory.openChecked(path: path, logPath: logDirectory)
    guard Files.isTaken(directory.databaseFile) else {
      directory.close()
      throw MigrationError.file(path: path, reason: "the member has no store yet")
    }
    return directory
  }

  static func checkExists(_ path: String, logDirectory: String?) throws {
    guard StateFile.identity.exists(in: path) else {
      // For a data directory of etcd, the error is the same as that of the server.
      if DataDirectory.belongsToEtcd(path: path) { throw DataDirectoryError.belongsToEtcd(path) }
      throw MigrationError.file(path: path, reason: "not a Martlet data directory")
    }
    if let logDirectory, !Files.isTaken(logDirectory) {
      throw MigrationError.file(path: logDirectory, reason: "no such directory")
    }
  }

  /// The number of requests in the log after the entry `applied`. Reads the whole log.
  static func unappliedCount(
    _ directory: DataDirectory,
    key: SecretKey?,
    after applied: LogIndex
  ) throws -> Int {
    var pending: [LogIndex: Bool] = [:]
    try forEachRecord(directory, key: key) { dumped in
      guard case .entry(let entry) = dumped.record, entry.index > applied else { return }
      pending[entry.index] = entry.decoded?.hasRequest ?? false
    }
    return pending.values.count { $0 }
  }

  /// Reads the whole log. Throws `MigrationError.file` when there is none, and `LogError` when it is
  /// damaged.
  static func forEachRecord(
    _ directory: DataDirectory,
    key: SecretKey?,
    _ visit: (DumpedRecord) -> Void
  ) throws {
    do throws(LogError) {
      try LogDump.forEachRecord(
        directory: directory.logPath,
        files: PosixFileSystem(),
        key: key,
        visit
      )
    } catch .notFound {
      throw noLog(in: directory)
    }
  }

  static func noLog(in directory: DataDirectory) -> MigrationError {
    .file(
      path: directory.logPath,
      reason: "no log found; if the member keeps it elsewhere, specify --wal-dir"
    )
  }
}
