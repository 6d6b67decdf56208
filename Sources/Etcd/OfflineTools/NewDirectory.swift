import FoundationEssentials
import Glibc
import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletReplica
import MartletStorage

/// A data directory that is being made. It is built in a staging directory, and appears only when it is complete
/// and durable.
///
/// When the target does not exist, the staging directory is next to it and is renamed. An existing target may be
/// a mount point or a symbolic link, and has an owner and a mode to keep: the staging directory is then inside it,
/// and its entries are moved up, `member` last.
final class NewDirectory {
  let directory: DataDirectory
  private let path: String
  private let isInPlace: Bool
  private let stagingPath: String
  /// Where the log is made if it has a place of its own. That is in the staging directory when the place
  /// lies in the data directory.
  private let logDirectory: String?
  /// The target of the link to it.
  private let logLink: String
  private var identity: DirectoryIdentity?
  /// The files and directories outside the staging directory that are removed after a failure.
  private var created: [String] = []
  private var isFinished = false
  /// The term is raised with the revision.
  private let raisesTerm: Bool

  /// A random name, or the end of one, for a file or directory that is not complete yet.
  static func stagingName() -> String {
    DataDirectory.stagingPrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
  }

  /// No member starts on the target from here on, even if the process is killed, so this comes before any long work.
  /// `identify` must be called before `writeLog`. Throws what `checkPlace` throws.
  init(_ plan: MemberPlan) throws {
    var path = plan.dataDirectory
    while path.count > 1, path.hasSuffix("/") { path.removeLast() }
    self.path = path
    raisesTerm = plan.raisesRevision || plan.bumpsRevisionBy > 0
    try Self.checkPlace(plan)
    isInPlace = Files.isTaken(path)
    if !isInPlace { try Files.createDirectories(Files.parent(of: path)) }
    let abandoned = try Self.abandonedStaging(of: path)
    let name = Self.stagingName()
    let stagingPath = isInPlace ? "\(path)/\(name)" : path + name
    self.stagingPath = stagingPath
    let log = plan.logDirectory.map(Self.absolute)
    let data = Self.absolute(path) + "/"
    if let log, log.hasPrefix(data) {
      let inside = String(log.dropFirst(data.count))
      logDirectory = "\(stagingPath)/\(inside)"
      logLink = "../\(inside)"
    } else {
      logDirectory = log
      logLink = log ?? ""
    }
    do {
      directory = try DataDirectory(path: stagingPath)
      // Only now, so that the target is never without a staging directory.
      for old in abandoned { Files.removeTree(old) }
      try directory.prepareDataKey(with: plan.keyring)
      try linkLog()
    } catch {
      Files.removeTree(stagingPath)
      throw error
    }
  }

  deinit {
    guard !isFinished else { return }
    directory.close()
    for place in [stagingPath] + created { Files.removeTree(place) }
  }

  func identify(as identity: DirectoryIdentity) throws(DataDirectoryError) {
    try directory.writeIdentity(memberID: identity.memberID, clusterID: identity.clusterID)
    self.identity = identity
  }

  /// Throws `exists` when the data directory or the log directory exists and is not empty.
  static func checkPlace(_ plan: MemberPlan) throws(MigrationError) {
    guard !plan.dataDirectory.isEmpty else { throw .flags("--data-dir is required") }
    let isRepeated = !DataDirectory.stagingDirectories(of: plan.dataDirectory).isEmpty
    let hint = isRepeated ? "; if its files are those of the interrupted restore, delete them" : ""
    guard isFree(plan.dataDirectory) else {
      throw .exists("data-dir \"\(plan.dataDirectory)\" not empty or could not be read\(hint)")
    }
    guard let log = plan.logDirectory else { return }
    guard isFree(log) else { throw .exists("wal-dir \"\(log)\" exists\(hint)") }
    guard absolute(log) != absolute(plan.dataDirectory) else {
      throw .flags("--wal-dir and --data-dir must be different directories")
    }
  }

  private static func absolute(_ path: String) -> String {
    URL(filePath: path).standardizedFileURL.path
  }

  /// Whether nothing or an empty directory is at the path. A new file system has `lost+found`.
  private static func isFree(_ path: String) -> Bool {
    guard Files.isTaken(path) else { return true }
    return (try? Files.list(path))?.allSatisfy {
      $0 == "lost+found" || $0.hasPrefix(DataDirectory.stagingPrefix)
    } ?? false
  }

  /// The staging directories of restores that were killed. Throws when another restore is running.
  private static func abandonedStaging(of path: String) throws(DataDirectoryError) -> [String] {
    let found = DataDirectory.stagingDirectories(of: path)
    for staging in found {
      do throws(DataDirectoryError) {
        try DataDirectory.lock(path: staging).close()
      } catch {
        if case .inUse(_, let lockFile) = error { throw .inUse(path, lockFile: lockFile) }
      }
    }
    return found
  }

  /// When the plan has a log directory, makes it and replaces the usual one by a symbolic link to it,
  /// where a member finds it.
  private func linkLog() throws(FileError) {
    guard let logDirectory, logDirectory != directory.logPath else { return }
    if !Files.isTaken(logDirectory) {
      created.append(logDirectory)
      try Files.createDirectories(logDirectory)
    }
    guard rmdir(directory.logPath) == 0, symlink(logLink, directory.logPath) == 0 else {
      throw FileError(operation: .createDirectory, path: directory.logPath, code: errno)
    }
  }

  /// Creates the store, encrypted if the plan has a key.
  func makeStore() throws(StorageError) -> LMDBStorage {
    try LMDBStorage(path: directory.databaseFile, key: directory.dataKey)
  }

  /// Throws `flags` if the settings in the restored `store` require a key that the plan lacks.
  static func checkEncryption(of store: LMDBStorage, _ plan: MemberPlan) throws {
    guard let bytes = try store.metadata(SettingTable.metadataKey),
      SettingTable(decoding: bytes)?.requiresEncryption == true
    else { return }
    try plan.requireKey(because: "the restored cluster has the setting require-encryption")
  }

  /// Begins the log at `mark`, as if the member had received a snapshot up to there.
  func writeLog(_ mark: LogMark) throws {
    guard let identity else { preconditionFailure("the directory has no identity") }
    let before = logDirectory.flatMap { try? Files.list($0) } ?? []
    defer {
      if let logDirectory, let after = try? Files.list(logDirectory) {
        created += after.filter { !before.contains($0) }.map { "\(logDirectory)/\($0)" }
      }
    }
    let (log, _) = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(),
      metadata: LogMetadata(clusterID: identity.clusterID, memberID: identity.memberID),
      key: directory.dataKey
    )
    let batch = LogBatch(capacity: 512)
    batch.append(snapshot: mark.snapshotMark)
    let term: Term = raisesTerm ? RevisionRaise.term(after: mark.term, at: .now) : mark.term
    batch.append(hardState: HardState(term: term, vote: .none, commit: mark.index))
    try log.append(batch)
    try log.sync()
  }

  /// Makes the directory durable and gives it its final name. The store must be closed.
  func finish() throws(FileError) {
    // The lock file of an open store. It is made again when the store is opened.
    unlink(directory.databaseFile + ".owner")
    // The member tries again, and reports a failure.
    try? StoreLink(dataDirectory: stagingPath).create()
    for place in [directory.databasePath, "\(stagingPath)/member", stagingPath] {
      try Files.syncDirectory(place)
    }
    directory.close()
    guard isInPlace else { return try publish(stagingPath, as: path) }
    for name in try Files.list(stagingPath) where name != "member" {
      try Files.move("\(stagingPath)/\(name)", to: "\(path)/\(name)")
      created.append("\(path)/\(name)")
      try Files.syncDirectory(path)
    }
    try publish("\(stagingPath)/member", as: "\(path)/member")
    rmdir(stagingPath)
  }

  /// The rename that makes the data directory usable.
  private func publish(_ staged: String, as final: String) throws(FileError) {
    try Files.move(staged, to: final)
    isFinished = true
    try Files.syncDirectory(Files.parent(of: final))
  }
}
