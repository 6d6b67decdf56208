import Glibc
package import MartletBase
package import MartletFiles
import Synchronization

/// A member's data directory. `FORMAT.md` describes its files.
///
/// Its lock is released by `close()`, when the object is freed, or when the process ends in any way.
package final class DataDirectory: Sendable {
  /// The path of the directory as it was given.
  package let path: String
  /// The directory of the replicated log's segments.
  package let logPath: String
  /// The directory of the store.
  package let databasePath: String
  /// The path of the store's file.
  package var databaseFile: String { databasePath + "/" + Self.databaseName }
  /// The member and cluster that the data belongs to; nil in a new directory.
  package let identity: DirectoryIdentity?

  /// Whether this is the result of `staged()`.
  package let isStaged: Bool

  private var identityFile: String { StateFile.identity.path(in: path) }
  private let locks: Mutex<[OpenFile]>
  private let preparedKeyring = Mutex<Keyring?>(nil)

  /// Set by `prepareDataKey` if the directory is encrypted.
  var keyring: Keyring? {
    get { preparedKeyring.withLock { $0 } }
    set { preparedKeyring.withLock { $0 = newValue } }
  }

  /// The name of the store's file.
  package static let databaseName = "store.mdb"
  /// The beginning of the names of the subdirectories with set-aside files.
  package static let setAsideName = "damaged"
  /// The name of the subdirectories of `staged()`.
  package static let stagingName = "repair-staging"

  /// Opens and locks the directory. If it is missing, it is created with mode 0700, as are missing
  /// directories above it. `logPath` is the directory of the log when that is elsewhere.
  ///
  /// An etcd directory is rejected unless `takesOver` is set. The caller then has to remove what an
  /// earlier attempt left in `logPath` and `databasePath`. Whether etcd has run on the directory
  /// after a take-over is not checked here: see `openChecked` in EtcdFiles.
  package convenience init(
    path: String,
    logPath: String? = nil,
    takesOver: Bool = false
  ) throws(DataDirectoryError) {
    self.init(viewing: path, logPath: logPath)
    try checkIsUnused()
    let isEtcds: Bool = Self.belongsToEtcd(path: path)
    try checkLayout(takesOver: takesOver || isEtcds)
    if isEtcds, !takesOver { throw .belongsToEtcd(path) }
    try lock()
    guard try currentIdentity() == identity else { throw Self.inUse(path) }
    if identity != nil { try StoreLink(dataDirectory: path).settle() }
  }

  /// For reading a directory, which need not exist. Nothing may be written before `lock()`.
  package init(viewing path: String, logPath: String?) {
    self.path = path
    isStaged = false
    self.logPath = logPath ?? path + "/member/log"
    databasePath = path + "/member/db"
    identity = try? Self.identity(at: path)
    locks = Mutex([])
  }

  /// Throws if the files cannot be those of a member, or of a new one.
  package func checkLayout(takesOver: Bool) throws(DataDirectoryError) {
    try Self.refuseUnfinishedRestore(of: path)
    guard Files.exists(path + "/.") || !Files.exists(path) else {
      return try Self.checkAccess(path)
    }
    if Files.exists(path), try currentIdentity() != nil { return }
    if StoreLink(dataDirectory: path).exists, !Files.isTaken(databasePath) {
      throw .incompleteCopy(path)
    }
    for place in [logPath, databasePath] where !takesOver {
      guard try !Self.hasFiles(place) else { throw .identityMissing(path) }
    }
  }

  /// Throws `inUse` or `etcdRuns` if another process holds a lock.
  package func checkIsUnused() throws(DataDirectoryError) {
    for (path, inUse) in lockFiles where !isLocked {
      guard let file = try? OpenFile(reading: path) else { continue }
      defer { file.close() }
      if flock(file.descriptor, LOCK_SH | LOCK_NB) != 0, errno == EWOULDBLOCK { throw inUse }
    }
  }

  /// Creates the missing directories, and takes the lock.
  package func lock() throws(DataDirectoryError) {
    for folder in [path, path + "/member"] { try Self.makeDirectory(folder) }
    var files: [OpenFile] = []
    for (file, inUse) in lockFiles { files.append(try Self.lock(file, otherwise: inUse)) }
    locks.withLock { [files] in $0 = files }
    for folder in [logPath, databasePath] { try Self.makeDirectory(folder) }
  }

  package var isLocked: Bool { locks.withLock { !$0.isEmpty } }

  /// This directory with its current identity. It takes over the lock.
  package func reread() -> DataDirectory {
    let next = DataDirectory(viewing: path, logPath: logPath)
    next.locks.withLock { $0 = locks.withLock { exchange(&$0, with: []) } }
    return next
  }

  /// They include etcd's database, so that no etcd runs on the directory at the same time.
  private var lockFiles: [(path: String, inUse: DataDirectoryError)] {
    let database: String = Self.etcdDatabase(path: path)
    let isEtcds: Bool = Files.exists(database) && !StoreLink(dataDirectory: path).exists
    return [(StateFile.lock.path(in: path), Self.inUse(path))]
      + (isEtcds ? [(database, .etcdRuns(path))] : [])
  }

  private static func inUse(_ path: String) -> DataDirectoryError {
    .inUse(path, lockFile: StateFile.lock.path(in: path))
  }

  /// Creates and locks the directory without reading it. Closing the file releases the lock.
  package static func lock(path: String) throws(DataDirectoryError) -> OpenFile {
    try refuseUnfinishedRestore(of: path)
    try makeDirectory(path)
    try makeDirectory(path + "/member")
    return try lock(StateFile.lock.path(in: path), otherwise: inUse(path))
  }

  /// A view of this directory with another store and log, which leave the member's own untouched. Closing either object releases
  /// the lock.
  package func staged() throws(DataDirectoryError) -> DataDirectory {
    let staged = DataDirectory(staging: self)
    try Self.makeDirectory(staged.logPath)
    try Self.makeDirectory(staged.databasePath)
    return staged
  }

  private init(staging other: DataDirectory) {
    path = other.path
    logPath = "\(other.logPath)/\(Self.stagingName)"
    databasePath = "\(other.databasePath)/\(Self.stagingName)"
    identity = other.identity
    isStaged = true
    locks = Mutex(other.locks.withLock { $0 })
  }

  package static func etcdDatabase(path: String) -> String { path + "/member/snap/db" }

  /// Whether etcd created the directory. The paths alone do not show that, because a Martlet member
  /// may keep its log at etcd's path.
  package static func belongsToEtcd(path: String) -> Bool {
    guard !StateFile.identity.exists(in: path) else { return false }
    return Files.isTaken(path + "/member/wal")
      || (Files.isTaken(path + "/member/snap") && !StoreLink(dataDirectory: path).isAlone)
  }

  /// Whether the directory, which need not exist, has data of Martlet or etcd, even damaged data.
  package static func hasData(path: String) -> Bool {
    StateFile.identity.exists(in: path) || belongsToEtcd(path: path)
      || Files.exists("\(path)/member/db/\(databaseName)")
  }

  /// Reads the identity without locking the directory, which need not exist.
  package static func identity(at path: String) throws(DataDirectoryError) -> DirectoryIdentity? {
    try DirectoryIdentity.read(StateFile.identity.path(in: path), directory: path)
  }

  /// Writes the member and cluster that the data belongs to, which only a standby's promotion changes. Only for a new
  /// directory, before any data is written.
  package func writeIdentity(
    memberID: MemberID,
    clusterID: ClusterID,
    isStandby: Bool = false
  ) throws(DataDirectoryError) {
    precondition(identity == nil, "the directory has an identity: \(String(describing: identity))")
    var identity = DirectoryIdentity(memberID: memberID, clusterID: clusterID)
    if isStandby { identity = identity.standby }
    try replaceIdentity(with: keyring == nil ? identity : identity.encrypted)
  }

  /// Makes a standby's directory that of a member of a new cluster. The directory must be opened again afterwards.
  package func endStandby(clusterID: ClusterID) throws(DataDirectoryError) {
    guard let old = try currentIdentity() else { throw .identityMissing(path) }
    try replaceIdentity(with: old.promoted(to: clusterID))
  }

  /// Throws `standby` for a standby's directory, whose member list and log are those of another cluster.
  package func refuseStandby() throws(DataDirectoryError) {
    if identity?.isStandby == true { throw .standby(path) }
  }

  /// The identity as the file has it now.
  package func currentIdentity() throws(DataDirectoryError) -> DirectoryIdentity? {
    try DirectoryIdentity.read(identityFile, directory: path)
  }

  /// Records that the directory has a data key. In a new directory, `writeIdentity` does so.
  func markEncrypted() throws(DataDirectoryError) {
    guard let old = try currentIdentity(), !old.isEncrypted else { return }
    try replaceIdentity(with: old.encrypted)
  }

  private func replaceIdentity(with identity: DirectoryIdentity) throws(DataDirectoryError) {
    try DataDirectoryError.wrapping(
      AtomicFile.replace(identityFile, with: Array(identity.text.utf8))
    )
  }

  /// Writes the identity again, with the number of the current format.
  package func renewIdentity() throws(DataDirectoryError) {
    guard var identity = try currentIdentity() else { throw .identityMissing(path) }
    identity.format = DirectoryIdentity.formatVersion
    try replaceIdentity(with: identity)
  }

  /// Releases the lock, so that another process can use the directory. The object must not be used
  /// afterwards.
  package func close() {
    // A tool may have replaced the store. The member's next start tries again, and reports a failure.
    if identity != nil { try? StoreLink(dataDirectory: path).refresh() }
    unlock()
  }

  /// Only releases the lock, if this object holds it.
  package func unlock() {
    for file in locks.withLock({ exchange(&$0, with: []) }) { file.close() }
  }

  private static func lock(
    _ file: String,
    otherwise inUse: DataDirectoryError
  ) throws(DataDirectoryError) -> OpenFile {
    if let lock = try? OpenFile(locking: file) { return lock }
    // `checkIsUnused` of another process holds the lock for an instant.
    usleep(50_000)
    do {
      return try OpenFile(locking: file)
    } catch {
      throw error.isLocked ? inUse : DataDirectoryError(error)
    }
  }

  /// Whether a directory contains files. Subdirectories do not count: a separate file system has `lost+found`, and some
  /// file systems show their snapshots as directories.
  private static func hasFiles(_ path: String) throws(DataDirectoryError) -> Bool {
    guard Files.exists(path + "/.") else { return false }
    // EACCES means that it is a directory of another user, such as `lost+found`, which belongs to root.
    return try DataDirectoryError.wrapping(Files.list(path))
      .contains { access("\(path)/\($0)/.", F_OK) != 0 && errno != EACCES }
  }

  private static func makeDirectory(_ path: String) throws(DataDirectoryError) {
    try checkAccess(path)
    if !Files.exists(path) { try DataDirectoryError.wrapping(Files.createDirectories(path)) }
  }

  /// Throws unless this process could use or create the directory.
  package static func checkAccess(_ path: String) throws(DataDirectoryError) {
    if access(path, F_OK) == 0 {
      // This does not use `stat`, because that struct's module changes where Foundation is imported as well.
      guard access("\(path)/.", F_OK) == 0 || errno != ENOTDIR else { throw .notADirectory(path) }
      guard access(path, R_OK | W_OK | X_OK) == 0 else { throw .notWritable(path, errno) }
      return
    }
    guard errno == ENOENT else { throw .cannotCreate(path, errno) }
    let existing: String? = sequence(first: path, next: Files.parent).prefix(path.count + 1)
      .first(where: Files.exists)
    guard access(existing ?? ".", W_OK | X_OK) == 0 else { throw .cannotCreate(path, errno) }
  }
}
