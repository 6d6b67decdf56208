import MartletAuth
package import MartletBase
import MartletBoltFile
import MartletLog
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

/// Makes a member of Martlet from the data directory of a stopped etcd, in the same directory.
///
/// The member goes on exactly where etcd was: with its IDs, its term and its vote, the content of its database, and all
/// entries of the log that the database does not have yet. So the members of a cluster, of which each takes over its
/// own directory, find each other and agree as if etcd had been started again. etcd's files are only read. The new ones
/// count as soon as the file with the member's identity is there, which is written last.
package struct EtcdTakeOver {
  package var dataDirectory: String
  /// The directory of the log, for etcd as for Martlet, when it is not in the data directory.
  package var logDirectory: String?
  /// The shortest time to live that a lease gets, in seconds.
  package var leaseSecondsMin: Int64 = 2
  package var learnersMax = 1
  /// The cost of the hashes of passwords.
  package var passwordCost = 10

  /// What was taken over.
  package struct Summary: Sendable {
    package var memberID: MemberID
    package var clusterID: ClusterID
    package var memberCount: Int
    package var revision: Int64
    /// The number of stored revisions, leases, users and roles.
    package var revisionCount: Int
    package var leaseCount: Int
    package var userCount: Int
    package var roleCount: Int
    /// The last entry that the database had, and the last one of the log.
    package var applied: LogIndex
    package var last: LogIndex
    /// Whether there are keys of the v2 API, which stay behind.
    package var hasV2Keys: Bool
  }

  package init(dataDirectory: String, logDirectory: String? = nil) {
    self.dataDirectory = dataDirectory
    self.logDirectory = logDirectory
  }

  /// Whether the directory is etcd's, and was not taken over yet.
  package var isDue: Bool { DataDirectory.belongsToEtcd(path: dataDirectory) }

  /// Throws `DataDirectoryError.etcdWentOn` when etcd has written to its database after it was taken over.
  package static func checkUntouched(_ directory: DataDirectory) throws {
    let database = DataDirectory.etcdDatabase(path: directory.path)
    guard let known = try directory.takenOverTransaction(),
      let file = try? BoltFile(path: database)
    else { return }
    guard file.transaction <= known else { throw DataDirectoryError.etcdWentOn(directory.path) }
  }

  /// Takes the directory over. What an attempt that was cut off has left is removed first.
  ///
  /// Throws `MigrationError`, `DataDirectoryError`, `StorageError` or `LogError`. After an error the directory is as it
  /// was.
  package func run(_ report: @escaping ProgressReport) throws -> Summary {
    guard isDue else {
      throw MigrationError.file(path: dataDirectory, reason: "no data directory of etcd")
    }
    let etcdLog = logDirectory ?? "\(dataDirectory)/member/wal"
    try check(etcdLog)
    let directory = try DataDirectory(
      path: dataDirectory,
      logPath: logDirectory,
      takesOver: true
    )
    do {
      try begin(directory)
    } catch {
      directory.abandonTakeOver()
      throw error
    }
    do {
      let state = try EtcdState(
        snapDirectory: "\(dataDirectory)/member/snap",
        logDirectory: etcdLog,
        learnersMax: learnersMax,
        report
      )
      let summary = try convert(state, in: directory, report)
      directory.close()
      return summary
    } catch {
      try? Self.clear(directory)
      directory.abandonTakeOver()
      throw error
    }
  }

  /// Throws when a part of etcd's files is missing.
  private func check(_ log: String) throws(MigrationError) {
    let database = DataDirectory.etcdDatabase(path: dataDirectory)
    let files = PosixFileSystem()
    guard (try? files.list("\(dataDirectory)/member/snap"))?.contains("db") == true else {
      throw .file(path: database, reason: "is missing, though the directory is etcd's")
    }
    guard (try? files.list(log)) != nil else {
      throw .file(
        path: log,
        reason: "there is no write-ahead log; if etcd had it elsewhere, --wal-dir says where"
      )
    }
  }

  /// Notes in the directory that it is being taken over. The note also tells whether files of a member are of an
  /// earlier attempt, and so may be removed.
  private func begin(_ directory: DataDirectory) throws {
    if try directory.takenOverTransaction() != nil {
      try Self.clear(directory)
    } else {
      let files = PosixFileSystem()
      let hasLog = try SegmentedLog.exists(directory: directory.logPath, files: files)
      let hasStore = try !Self.storeFiles(directory).isEmpty
      guard !hasLog, !hasStore else {
        throw MigrationError.file(
          path: hasLog ? directory.logPath : directory.databasePath,
          reason: "has files of another member of Martlet, which are not of this etcd"
        )
      }
    }
    let transaction: UInt64
    do throws(BoltError) {
      transaction = try BoltFile(path: databasePath).transaction
    } catch {
      throw MigrationError.file(path: databasePath, reason: error.description)
    }
    try directory.writeTakenOver(transaction: transaction)
  }

  /// Removes the files of a member that is not complete.
  private static func clear(_ directory: DataDirectory) throws {
    let files = PosixFileSystem()
    try SegmentedLog.remove(directory: directory.logPath, files: files)
    for file in try storeFiles(directory) { try files.remove(file) }
  }

  private static func storeFiles(_ directory: DataDirectory) throws -> [String] {
    try PosixFileSystem().list(directory.databasePath)
      .filter { $0.hasPrefix(DataDirectory.databaseName) }
      .map { "\(directory.databasePath)/\($0)" }
  }

  private func convert(
    _ state: EtcdState,
    in directory: DataDirectory,
    _ report: @escaping ProgressReport
  ) throws -> Summary {
    guard let owner = state.fold.owner else { preconditionFailure("a log without an owner") }
    var options = LMDBStorage.Options()
    options.syncsCommits = false
    let base = try LMDBStorage(path: directory.databaseFile, options: options)
    defer { base.close() }
    var loading = EtcdLoading(state.content, in: state.file, path: state.databasePath)
    loading.continuesAt = state.applied
    let loaded: EtcdLoading.Loaded
    do {
      loaded = try loading.run(into: base, members: state.members, report)
    } catch let error as BoltError {
      throw MigrationError.file(path: state.databasePath, reason: error.description)
    }
    try base.sync()
    base.close()
    let last = try writeLog(state, directory.logPath, owner, report)
    let files = PosixFileSystem()
    try files.syncDirectory(directory.databasePath)
    try directory.writeIdentity(memberID: owner.memberID, clusterID: owner.clusterID)
    return Summary(
      memberID: owner.memberID,
      clusterID: owner.clusterID,
      memberCount: state.members.members.count,
      revision: loaded.state.current,
      revisionCount: loaded.revisionCount,
      leaseCount: state.content.leases.count,
      userCount: loaded.auth.users.count,
      roleCount: loaded.auth.roles.count,
      applied: state.applied.index,
      last: last,
      hasV2Keys: state.hasV2Keys
    )
  }

  private var databasePath: String { DataDirectory.etcdDatabase(path: dataDirectory) }

  /// A batch of entries is written when it has this many bytes.
  private static let batchBytes = 1 << 20

  /// Writes the log from `state.base` on, and returns its last entry.
  private func writeLog(
    _ state: EtcdState,
    _ path: String,
    _ owner: LogMetadata,
    _ report: @escaping ProgressReport
  ) throws -> LogIndex {
    let (log, _) = try SegmentedLog.open(directory: path, files: PosixFileSystem(), metadata: owner)
    var translation = EtcdTranslation()
    translation.leaseSecondsMin = leaseSecondsMin
    translation.learnersMax = learnersMax
    translation.passwordCost = passwordCost
    let batch = LogBatch(capacity: 2 * Self.batchBytes)
    if state.base.index > .zero {
      var mark = state.applied
      (mark.index, mark.term) = state.base
      batch.append(snapshot: mark.snapshotMark)
    }
    try state.log.forEachRecord(from: state.base.index, phase: "writing the log", report) {
      record in
      guard case .entry(let entry) = record, entry.index > state.base.index,
        state.fold.keeps(entry)
      else { return }
      do throws(DecodeError) {
        try translation.append(entry, to: batch)
      } catch {
        throw EtcdLog.Refusal(reason: "entry \(entry.index) is not one that etcd writes")
      }
      guard batch.byteCount >= Self.batchBytes else { return }
      try log.append(batch)
      batch.removeAll()
    }
    let known = state.fold.hardState
    let last = state.fold.lastIndex
    batch.append(
      hardState: HardState(
        term: max(known.term, state.fold.term(at: last) ?? state.applied.term),
        vote: known.vote,
        commit: min(max(known.commit, state.applied.index), last)
      )
    )
    try log.append(batch)
    try log.sync()
    return last
  }
}
