import FoundationEssentials
import Glibc
import MartletBase
import MartletEtcdFiles
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletReplica
import MartletStorage

/// A data directory that is being made. It has a temporary name next to the final one until it is
/// complete and durable, so that either the whole directory appears or nothing.
final class NewDirectory {
  let directory: DataDirectory
  private let path: String
  private let temporaryPath: String
  /// Where the log is made if it has a place of its own. That is in the temporary directory when the place
  /// lies in the data directory.
  private let logDirectory: String?
  /// What the link to it says.
  private let logLink: String
  private let identity: DirectoryIdentity
  private var isFinished = false

  /// Throws `exists` when there is something at the path of the data directory other than an empty
  /// directory.
  init(_ plan: MemberPlan, _ identity: DirectoryIdentity) throws {
    var path = plan.dataDirectory
    while path.count > 1, path.hasSuffix("/") { path.removeLast() }
    self.path = path
    self.identity = identity
    try Self.checkPlace(plan)
    try SystemFiles.makeParents(of: path)
    let suffix = String(UInt64.random(in: 0 ... .max), radix: 16)
    temporaryPath = "\(path).martletutl-\(suffix)"
    let log = plan.logDirectory.map { URL(filePath: $0).standardizedFileURL.path }
    let data = URL(filePath: path).standardizedFileURL.path + "/"
    if let log, log.hasPrefix(data) {
      let inside = String(log.dropFirst(data.count))
      logDirectory = "\(temporaryPath)/\(inside)"
      logLink = "../\(inside)"
    } else {
      logDirectory = log
      logLink = log ?? ""
    }
    do {
      directory = try DataDirectory(path: temporaryPath)
      try directory.writeIdentity(memberID: identity.memberID, clusterID: identity.clusterID)
      try linkLog()
    } catch {
      SystemFiles.removeTree(temporaryPath)
      throw error
    }
  }

  deinit {
    guard !isFinished else { return }
    directory.close()
    SystemFiles.removeTree(temporaryPath)
    if let logDirectory { SystemFiles.removeTree(logDirectory) }
  }

  /// Throws `exists` when the data directory is not empty or the log directory exists.
  static func checkPlace(_ plan: MemberPlan) throws(MigrationError) {
    guard !plan.dataDirectory.isEmpty else { throw .flags("--data-dir is needed") }
    let isTaken =
      SystemFiles.exists(plan.dataDirectory) && !SystemFiles.isEmptyDirectory(plan.dataDirectory)
    guard !isTaken else {
      throw .exists("data-dir \"\(plan.dataDirectory)\" not empty or could not be read")
    }
    if let log = plan.logDirectory, SystemFiles.exists(log) {
      throw .exists("wal-dir \"\(log)\" exists")
    }
  }

  /// When the plan has a log directory, makes it and replaces the usual one by a symbolic link to it,
  /// where a member finds it.
  private func linkLog() throws(MigrationError) {
    guard let logDirectory, logDirectory != directory.logPath else { return }
    try SystemFiles.makeParents(of: logDirectory)
    try SystemFiles.makeDirectory(logDirectory)
    guard rmdir(directory.logPath) == 0, symlink(logLink, directory.logPath) == 0 else {
      let code = errno
      SystemFiles.removeTree(logDirectory)
      throw .failed(operation: "linking \(directory.logPath)", code: code)
    }
  }

  /// Begins the log at `mark`, as if the member had received a snapshot up to there.
  func writeLog(_ mark: LogMark) throws {
    let (log, _) = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(),
      metadata: LogMetadata(clusterID: identity.clusterID, memberID: identity.memberID)
    )
    let batch = LogBatch(capacity: 512)
    batch.append(snapshot: mark.snapshotMark)
    batch.append(hardState: HardState(term: mark.term, vote: .none, commit: mark.index))
    try log.append(batch)
    try log.sync()
  }

  /// Makes the directory durable and gives it its final name. The store must be closed.
  func finish() throws(MigrationError) {
    // The lock file of an open store. It is made again when the store is opened.
    unlink(directory.databaseFile + ".owner")
    for place in [directory.databasePath, "\(temporaryPath)/member", temporaryPath] {
      try SystemFiles.syncDirectory(place)
    }
    if let logDirectory { try SystemFiles.syncDirectory(SystemFiles.parent(of: logDirectory)) }
    directory.close()
    guard rename(temporaryPath, path) == 0 else {
      throw .failed(operation: "renaming \(temporaryPath) to \(path)", code: errno)
    }
    isFinished = true
    try SystemFiles.syncDirectory(SystemFiles.parent(of: path))
  }
}
