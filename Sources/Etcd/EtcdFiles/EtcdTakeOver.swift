import MartletAuth
package import MartletBase
import MartletBoltFile
package import MartletCrypto
import MartletFiles
import MartletLog
import MartletMVCC
package import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
package import MartletRepair
import MartletReplica
package import MartletStorage

/// Converts the data directory of a stopped etcd to that of a Martlet member, in place.
///
/// The member resumes exactly where etcd stopped: with its IDs, term and vote, the content of its
/// database, and all log entries that the database does not have yet. So members that each take
/// over their own directory find each other and agree as if etcd had been restarted. The take-over
/// is committed by the identity file, which is written last. etcd's files are only read, and its
/// database is renamed afterwards.
package struct EtcdTakeOver {
  package var dataDirectory: String
  /// The directory of the log, for etcd as for Martlet, when it is not in the data directory.
  package var logDirectory: String?
  /// The shortest time to live that a lease gets, in seconds.
  package var leaseSecondsMin: Int64 = 2
  /// A member passes its plan. The default suits a tool.
  package var memory: MemoryPlan = MemoryPlan(.read())
  /// The member's peer URLs if it is going to continue alone (`--force-new-cluster`). As in etcd, it then need not be
  /// among the members that the files name.
  package var newClusterPeerURLs: [String]?
  /// The cost of the hashes of passwords.
  package var passwordCost = 10
  /// Encrypts the new files. etcd's own stay as they are.
  package var keyring: Keyring?

  /// What a take-over reads before it writes.
  package struct Source {
    let state: EtcdState
    let v2: EtcdV2Copy

    package var members: KnownMembers {
      KnownMembers(memberID: state.owner.memberID, table: state.members, logLocation: "")
    }
    package var databaseBytes: Int { state.file?.usedBytes ?? 0 }
  }

  /// The result of a take-over.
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
    /// The last entry that the store has, and the last one of the log.
    package var applied: LogIndex
    package var last: LogIndex
    /// Whether there are keys of the v2 API, which the member imports once its cluster runs.
    package var hasV2Keys: Bool
    /// With a keyring: a message about etcd's files, which are not encrypted.
    package var warning: String?
  }

  package init(dataDirectory: String, logDirectory: String? = nil) {
    self.dataDirectory = dataDirectory
    self.logDirectory = logDirectory
  }

  /// Whether the directory is etcd's, and was not taken over yet.
  ///
  /// With its log elsewhere and `member/snap` deleted, etcd's directory has only an empty `member`. Any earlier start of
  /// Martlet, as with a wrong `--data-dir`, has left `member/LOCK` there.
  package var isDue: Bool {
    if DataDirectory.belongsToEtcd(path: dataDirectory) { return true }
    guard let logDirectory, EtcdLog.exists(in: logDirectory) else { return false }
    return (try? Files.list("\(dataDirectory)/member"))?.isEmpty == true
  }

  /// Takes the directory over. The remains of an interrupted attempt are removed first.
  ///
  /// Throws `MigrationError`, `DataDirectoryError`, `StorageError` or `LogError`. After an error
  /// etcd's files are as they were. `seen` is evaluated under the lock.
  package func run(
    reusing seen: @autoclosure () -> Source? = nil,
    _ report: @escaping ProgressReport
  ) throws -> Summary {
    guard isDue else {
      throw MigrationError.file(
        path: dataDirectory,
        reason: "not an etcd data directory, or taken over already"
      )
    }
    try checkFiles(in: DataDirectory(viewing: dataDirectory, logPath: logDirectory))
    _ = try keyring?.keyFile()
    // As etcd would. It marks the directory as etcd's for the next attempt, if this one is interrupted.
    try Files.createDirectories("\(dataDirectory)/member/snap")
    let directory = try DataDirectory.openChecked(
      path: dataDirectory,
      logPath: logDirectory,
      takesOver: true
    )
    guard directory.identity == nil else {
      throw MigrationError.file(path: dataDirectory, reason: "was taken over by another process")
    }
    var summary: Summary
    var hasBegun = false
    do {
      // Read first: files of an earlier take-over are removed only if etcd's can replace them.
      let source: Source = try seen() ?? read(report)
      try begin(directory)
      hasBegun = true
      try directory.prepareDataKey(with: keyring)
      summary = try withRemedy { try convert(source, in: directory, report) }
    } catch {
      if hasBegun { try? Self.clear(directory) }
      directory.abandonTakeOver()
      throw error
    }
    defer { directory.close() }
    try directory.retireEtcdDatabase()
    // The member tries again, and reports a failure.
    try? StoreLink(dataDirectory: dataDirectory).create()
    if keyring != nil { summary.warning = try directory.plainEtcdFilesWarning() }
    return summary
  }

  var etcdLog: String { logDirectory ?? "\(dataDirectory)/member/wal" }

  /// Changes no file. Throws `MigrationError`.
  package func read(_ report: @escaping ProgressReport) throws -> Source {
    try withRemedy {
      let state = try EtcdState(
        dataDirectory: dataDirectory,
        logDirectory: etcdLog,
        newClusterPeerURLs: newClusterPeerURLs,
        report
      )
      try state.names.requireNoCollision()
      let v2 = try EtcdV2Copy(of: state, snapDirectory: "\(dataDirectory)/member/snap", report)
      return Source(state: state, v2: v2)
    }
  }

  /// Throws if etcd's files are missing, or those of another member are in the way. Changes no file.
  package func checkFiles(in directory: DataDirectory) throws {
    try check(etcdLog)
    let hasLog: Bool = SetAsideFiles(directory).current.hasLog
    let hasStore: Bool = (try? Self.storeFiles(directory))?.isEmpty == false
    guard try directory.takenOverTransaction() == nil, hasLog || hasStore else { return }
    throw MigrationError.file(
      path: hasLog ? directory.logPath : directory.databasePath,
      reason: "contains files of an unrelated Martlet member"
    )
  }

  private func withRemedy<Result>(_ body: () throws -> Result) throws -> Result {
    do {
      return try body()
    } catch MigrationError.file(let path, let reason) {
      let isDatabase: Bool =
        path == DataDirectory.etcdDatabase(path: dataDirectory) && Files.exists(path)
      throw MigrationError.file(
        path: path,
        reason: "\(reason). \(isDatabase ? Self.databaseRemedy : Self.remedy)"
      )
    }
  }

  /// etcd does not repair its database.
  private static let databaseRemedy: String =
    "etcd's files are unchanged. Replace this member, or restore a snapshot with `martletutl snapshot restore`"
  private static let remedy = """
    etcd's files are unchanged. To continue, start etcd once and stop it cleanly (on all members; with etcd \
    3.4, write or delete a key in between), then try again. If that does not help, restore a snapshot \
    of the cluster with `martletutl snapshot restore`
    """

  /// Throws when etcd's log is missing, or its snapshot directory cannot be read.
  private func check(_ log: String) throws(MigrationError) {
    let snap = "\(dataDirectory)/member/snap"
    for place in [snap, log] where Files.isTaken(place) {
      do throws(FileError) {
        _ = try Files.list(place)
      } catch {
        throw .file(
          path: place,
          reason: "cannot be read (\(error)); check its owner, and the target if it is a link"
        )
      }
    }
    guard !EtcdLog.exists(in: log) else { return }
    let database = DataDirectory.etcdDatabase(path: dataDirectory)
    let source =
      DataDirectory.lacksEtcdDatabase(path: dataDirectory)
      ? "a snapshot with `martletutl snapshot restore`"
      : "its database to a new --data-dir with `martletutl snapshot restore \(ShellText.argument(database, or: "FILE")) "
        + "--skip-hash-check`, which may lack the latest writes"
    throw .file(
      path: log,
      reason:
        "no write-ahead log found; if etcd kept it elsewhere, specify --wal-dir. If it is lost, "
        + "replace this member, or restore \(source)"
    )
  }

  /// Records in the directory that it is being taken over. The record also shows whether existing
  /// member files come from an earlier attempt, and so may be removed.
  private func begin(_ directory: DataDirectory) throws {
    if try directory.takenOverTransaction() != nil {
      try Self.keepFilesOfMember(in: directory)
      try Self.clear(directory)
    }
    try directory.writeTakenOver()
  }

  /// A member that has run since an earlier take-over may have writes that etcd lacks.
  private static func keepFilesOfMember(in directory: DataDirectory) throws {
    let steps = RepairSteps(directory)
    guard steps.files.members.exists else { return }
    let isEncrypted = Files.exists(directory.dataKeyFile)
    let detail = "replaced by another take-over of etcd's data"
    try steps.setAside.setAsideUnrecorded(
      SetAsideLabel(.diverged, detail, isEncrypted: isEncrypted)
    )
    try steps.files.liftRestrictions()
    try steps.files.members.remove()
  }

  /// Removes the files of a member that is not complete.
  static func clear(_ directory: DataDirectory) throws {
    try SegmentedLog.remove(directory: directory.logPath, files: PosixFileSystem())
    for file in try storeFiles(directory) { try Files.remove(file) }
  }

  private static func storeFiles(_ directory: DataDirectory) throws -> [String] {
    try Files.list(directory.databasePath)
      .filter { $0.hasPrefix(DataDirectory.databaseName) || $0.hasPrefix(EtcdV2Copy.fileName) }
      .map { "\(directory.databasePath)/\($0)" }
  }

  /// For the store that a conversion writes.
  package static func options(key: SecretKey?, memory: MemoryPlan) -> LMDBStorage.Options {
    var options = LMDBStorage.Options(memory: memory)
    options.syncsCommits = false
    options.encoding.key = key
    return options
  }

  private func convert(
    _ source: Source,
    in directory: DataDirectory,
    _ report: @escaping ProgressReport
  ) throws -> Summary {
    let state = source.state
    let owner = source.state.owner
    var v2: EtcdV2Copy = source.v2
    let options: LMDBStorage.Options = Self.options(key: directory.dataKey, memory: memory)
    let base = try LMDBStorage(path: directory.databaseFile, options: options)
    defer { base.close() }
    var loading = EtcdLoading(state.content, in: state.file, path: state.databasePath)
    loading.continuesAt = state.applied
    let loaded = try MigrationError.readingBolt(at: state.databasePath) {
      try loading.run(into: base, members: state.members, report)
    }
    var summary = Summary(
      memberID: owner.memberID,
      clusterID: owner.clusterID,
      memberCount: state.members.members.count,
      revision: loaded.state.current,
      revisionCount: loaded.revisionCount,
      leaseCount: state.content.leases.count,
      userCount: loaded.auth.users.count,
      roleCount: loaded.auth.roles.count,
      applied: state.applied.index,
      last: state.fold.lastIndex,
      hasV2Keys: !v2.nodes.isEmpty
    )
    var rejected = state.rejectedChanges
    if state.needsReplay {
      let replay = try EtcdReplay(over: base, loaded, release: state.release, translation)
      rejected.formUnion(try run(replay, state, &summary, report))
    }
    try base.sync()
    base.close()
    try writeLog(state, omitting: rejected, directory, report)
    v2.revision = summary.revision
    // This also syncs the directory, and with it the name of the store.
    try v2.write(in: directory.databasePath, key: directory.dataKey)
    try directory.writeIdentity(memberID: owner.memberID, clusterID: owner.clusterID)
    return summary
  }

  private var translation: EtcdTranslation {
    EtcdTranslation(leaseSecondsMin: leaseSecondsMin, passwordCost: passwordCost)
  }

  /// Brings the store and `summary` up to `state.applied`. Returns the later entries that etcd would reject.
  private func run(
    _ replay: EtcdReplay,
    _ state: EtcdState,
    _ summary: inout Summary,
    _ report: @escaping ProgressReport
  ) throws -> [LogIndex] {
    var rejected: [LogIndex] = []
    do {
      try state.forEachEntry(after: state.databaseIndex, phase: "replaying the log", report) {
        entry in
        let isCommitted = entry.index <= state.applied.index
        let isAccepted = try replay.apply(entry, isCommitted: isCommitted)
        if !isAccepted, !isCommitted { rejected.append(entry.index) }
        guard entry.index == state.applied.index else { return }
        try replay.save()
        summary.revision = replay.revision
        summary.revisionCount += replay.changeCount
        summary.leaseCount = replay.leaseCount
        summary.userCount = replay.auth.users.count
        summary.roleCount = replay.auth.roles.count
      }
      try replay.finish()
    } catch let ambiguity as EtcdReplay.AmbiguousEntry {
      throw MigrationError.file(path: state.log.directory, reason: ambiguity.description)
    }
    return rejected
  }

  /// A batch of entries is written when it has this many bytes.
  private static let batchBytes = 1 << 20

  /// Writes the log from `state.base` on. The entries in `rejected` become empty.
  private func writeLog(
    _ state: EtcdState,
    omitting rejected: Set<LogIndex>,
    _ directory: DataDirectory,
    _ report: @escaping ProgressReport
  ) throws {
    let (log, _) = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(),
      metadata: state.owner,
      key: directory.dataKey
    )
    let translation = translation
    let batch = LogBatch(capacity: 2 * Self.batchBytes)
    if state.base.index > .zero {
      var mark = state.applied
      (mark.index, mark.term) = state.base
      batch.append(snapshot: mark.snapshotMark)
    }
    try state.forEachEntry(after: state.base.index, phase: "writing the log", report) { found in
      let entry =
        rejected.contains(found.index) ? EtcdEntry(index: found.index, term: found.term) : found
      do throws(DecodeError) {
        try translation.append(entry, to: batch)
      } catch {
        throw EtcdLog.Refusal(reason: "entry \(entry.index) is not a valid etcd entry")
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
  }
}
