import Glibc
package import MartletBase
import MartletConversion
import MartletCrypto
package import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMVCC
package import MartletMemberFiles
package import MartletMembership
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage

/// Turns a stopped member into a cluster of one, by the log entries that `--force-new-cluster` appends. The data
/// directory is locked as long as the object exists.
package final class QuorumRecovery {
  /// A member as the survivor knows it.
  package struct Listed: Sendable {
    package let id: String
    package let name: String
    package let peerURLs: [String]
    /// `voter`, `learner` or `read replica`.
    package let role: String
  }

  /// The survivor's state, and the changes that a recovery would make.
  package struct Plan: Sendable {
    package let survivor: Listed
    package let survivorID: MemberID
    /// The members before the recovery. Nil if the directory is a copy of the one that last ran, and so replaces nothing.
    package let replaced: MemberTable?
    package let isVoter: Bool
    package let dropped: [Listed]
    /// Whether the dropped voters are a quorum of the old cluster.
    package let droppedHaveQuorum: Bool
    package let lastIndex: UInt64
    package let lastTerm: UInt64
    /// The revision of the store, and the number of later requests in the log, which the next start applies.
    package let storedRevision: Int64
    package let unappliedCount: Int
    /// The entries that are not known to be committed, and that the recovery commits.
    package let uncommittedCount: UInt64
    /// Whether the store has a CORRUPT alarm for the survivor or for all members.
    package let isSuspect: Bool

    /// Whether the survivor has diverged, or its files were put back, which a recovery ends.
    fileprivate let isRestricted: Bool

    package var isNeeded: Bool { !dropped.isEmpty || !isVoter || isRestricted }

    /// Whether clients may have seen revisions that the survivor lacks.
    package var mayLoseWrites: Bool { droppedHaveQuorum || (isRestricted && !dropped.isEmpty) }
  }

  package let plan: Plan
  let directory: DataDirectory
  let base: LMDBStorage
  private(set) var member: RecoveredMember<PosixFileSystem>

  /// Verifies the store and the log. Like a start, it cuts off an incomplete write at the end of the log. Throws
  /// `MigrationError`, `DataDirectoryError`, `StorageError` or `LogError`.
  package init(
    dataDirectory path: String,
    logDirectory: String?,
    keyring: Keyring?,
    _ report: @escaping ProgressReport
  ) throws {
    try Self.checkOwner(of: path)
    let directory = try OfflineDirectory.open(path, logDirectory: logDirectory)
    try directory.refuseStandby()
    let key = try directory.readDataKey(with: keyring)
    let base = try LMDBStorage.inspectingAnyFormat(
      directory.databaseFile,
      key: key,
      forwarding(to: report)
    )
    do {
      let member = try Self.open(directory, base, key: key)
      plan = try Self.plan(member, base, path: path)
      self.directory = directory
      self.base = base
      self.member = member
    } catch {
      base.close()
      throw error
    }
  }

  deinit {
    base.close()
    directory.close()
  }

  /// Makes the change durable. After an interruption, a new recovery completes it.
  package func run(keepsRevision: Bool) throws {
    if plan.mayLoseWrites { try StateFile.raiseRevision.set(!keepsRevision, in: directory.path) }
    // The copy of the member list would name the removed members until the next start, which writes it again.
    try RepairFiles(dataDirectory: directory.path).members.remove()
    _ = try member.forceNewCluster()
    member.log.noteShutdown()
    try RepairFiles(dataDirectory: directory.path).liftRestrictions()
  }

  /// The log may get a new file, which the member could not open if it belonged to root. A user who has access
  /// through the group may be the member itself, as in a Kubernetes volume with `fsGroup`.
  static func checkOwner(of path: String) throws(MigrationError) {
    var info = stat()
    guard stat(path + "/member", &info) == 0, info.st_uid != geteuid() else { return }
    if geteuid() != 0, access(path + "/member", R_OK | W_OK | X_OK) == 0 { return }
    let owner =
      getpwuid(info.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "#\(info.st_uid)"
    throw .file(
      path: path,
      reason:
        "belongs to another user; run this command with `sudo -u \(ShellText.value(owner, or: "USER"))`"
    )
  }

  private static func open(
    _ directory: DataDirectory,
    _ base: LMDBStorage,
    key: SecretKey?
  ) throws -> RecoveredMember<PosixFileSystem> {
    let files = PosixFileSystem(isDurable: true)
    guard let identity = directory.identity,
      try SegmentedLog.exists(directory: directory.logPath, files: files)
    else { throw OfflineDirectory.noLog(in: directory) }
    let owner = LogMetadata(clusterID: identity.clusterID, memberID: identity.memberID)
    do {
      return try RecoveredMember(
        SegmentedLog.open(directory: directory.logPath, files: files, metadata: owner, key: key),
        over: base,
        of: identity.memberID,
        origin: nil
      )
    } catch Recovery.Failure.removed {
      throw notAMember(directory.path)
    } catch let failure as Recovery.Failure {
      throw MigrationError.file(
        path: directory.path,
        reason:
          "the store and the log do not match (\(failure)); check --wal-dir, or use another survivor"
      )
    }
  }

  private static func notAMember(_ path: String) -> MigrationError {
    .file(
      path: path,
      reason:
        "this member was removed from its cluster, or has not received its data yet; use another "
        + "survivor, or restore a snapshot"
    )
  }

  private static func plan(
    _ member: RecoveredMember<PosixFileSystem>,
    _ base: LMDBStorage,
    path: String
  ) throws -> Plan {
    let restored = member.restored
    let id = member.memberID
    let stored = member.metadata.members
    var trial = restored
    guard (try? Recovery.forceNewCluster(of: id, members: stored, &trial)) != nil else {
      throw notAMember(path)
    }
    // Uncommitted changes may be those of an interrupted recovery, so the committed members count too.
    let commit = restored.hardState.commit
    let lastIndex = restored.entries.last?.index ?? restored.snapshotIndex
    let committed = Recovery.membership(through: commit, from: stored, restored).table
    let logged = Recovery.membership(through: lastIndex, from: stored, restored).table
    let all = committed.members + logged.members.filter { committed[$0.id] == nil }
    guard let own = all.first(where: { $0.id == id }) else { throw notAMember(path) }
    let others = all.filter { $0.id != id }
    let alarms = try base.metadata(AlarmTable.metadataKey).map { try AlarmTable(decoding: $0) }
    let lastPlace: FileLocation? = PlaceRecord(dataDirectory: path)?.location
    let isCopy: Bool = lastPlace?.isSame(as: FileLocation(ofDataDirectory: path)) == false
    return Plan(
      survivor: Listed(own),
      survivorID: id,
      replaced: isCopy ? nil : committed,
      isVoter: !own.isLearner,
      dropped: others.map { Listed($0) }.sorted { $0.name < $1.name },
      droppedHaveQuorum: member.mayLackWrites,
      lastIndex: lastIndex.rawValue,
      lastTerm: (restored.entries.last?.term ?? restored.snapshotTerm).rawValue,
      storedRevision: member.store.currentRevision.rawValue,
      unappliedCount: restored.entries.count { $0.index > restored.applied && $0.hasRequest },
      uncommittedCount: lastIndex.rawValue - min(commit, lastIndex).rawValue,
      isSuspect: alarms?.list(.corrupt).contains { [id, .none].contains($0.memberID) } ?? false,
      isRestricted: RepairFiles(dataDirectory: path).restrictsMember
    )
  }
}

extension QuorumRecovery.Listed {
  fileprivate init(_ member: Member) {
    id = "\(member.id)"
    name = member.knownName
    peerURLs = member.peerURLs
    role = member.isReadReplica ? "read replica" : member.isLearner ? "learner" : "voter"
  }
}
