import Glibc
package import MartletBase
package import MartletFiles
import Synchronization

/// A member's data directory, opened and locked by this process. `FORMAT.md` describes its files.
///
/// The lock is released by `close()`, when the object is freed, or when the process ends in any way.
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

  private var identityFile: String { path + "/member/IDENTITY" }
  private let lock: OpenFile
  /// On etcd's database, if there is one, so that no etcd runs on the directory at the same time.
  private let etcdLock: OpenFile?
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
  package init(
    path: String,
    logPath: String? = nil,
    takesOver: Bool = false
  ) throws(DataDirectoryError) {
    let member = path + "/member"
    try Self.refuseUnfinishedRestore(of: path)
    try Self.makeDirectory(path)
    let hasLink = StoreLink(dataDirectory: path).exists
    if hasLink, !Self.hasData(path: path), !Files.isTaken(member + "/db") {
      throw .incompleteCopy(path)
    }
    if !takesOver, Self.belongsToEtcd(path: path) { throw .belongsToEtcd(path) }
    try Self.makeDirectory(member)
    lock = try Self.lock(member + "/LOCK", otherwise: .inUse(path, lockFile: member + "/LOCK"))
    let database = Self.etcdDatabase(path: path)
    let isEtcds = Files.exists(database) && !hasLink
    etcdLock = isEtcds ? try Self.lock(database, otherwise: .etcdRuns(path)) : nil
    (self.path, isStaged) = (path, false)
    self.logPath = logPath ?? member + "/log"
    databasePath = member + "/db"
    try Self.makeDirectory(self.logPath)
    try Self.makeDirectory(databasePath)
    identity = try DirectoryIdentity.read(member + "/IDENTITY", directory: path)
    if identity == nil, !takesOver {
      for place in [self.logPath, databasePath] where try Self.hasFiles(place) {
        throw .identityMissing(path)
      }
    }
    if identity != nil { try StoreLink(dataDirectory: path).settle() }
  }

  /// Creates and locks the directory without reading it. Closing the file releases the lock.
  package static func lock(path: String) throws(DataDirectoryError) -> OpenFile {
    try refuseUnfinishedRestore(of: path)
    try makeDirectory(path)
    try makeDirectory(path + "/member")
    return try lock(path + "/member/LOCK", otherwise: .inUse(path, lockFile: path + "/member/LOCK"))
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
    lock = other.lock
    etcdLock = other.etcdLock
  }

  package static func etcdDatabase(path: String) -> String { path + "/member/snap/db" }

  /// Whether etcd created the directory. The paths alone do not show that, because a Martlet member
  /// may keep its log at etcd's path.
  package static func belongsToEtcd(path: String) -> Bool {
    guard !hasData(path: path) else { return false }
    return Files.isTaken(path + "/member/wal")
      || (Files.isTaken(path + "/member/snap") && !StoreLink(dataDirectory: path).isAlone)
  }

  /// Whether a member has begun to use the directory, which need not exist.
  package static func hasData(path: String) -> Bool {
    Files.exists(path + "/member/IDENTITY")
  }

  /// Reads the identity without locking the directory, which need not exist.
  package static func identity(at path: String) throws(DataDirectoryError) -> DirectoryIdentity? {
    try DirectoryIdentity.read(path + "/member/IDENTITY", directory: path)
  }

  /// Writes the member and cluster that the data belongs to, which only a standby's promotion changes. Only for a new
  /// directory, before any data is written.
  package func writeIdentity(
    memberID: MemberID,
    clusterID: ClusterID,
    format: Int = 1,
    isStandby: Bool = false
  ) throws(DataDirectoryError) {
    precondition(identity == nil, "the directory has an identity: \(String(describing: identity))")
    var identity = DirectoryIdentity(memberID: memberID, clusterID: clusterID, format: format)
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

  /// Records that the directory holds data of a newer format, unless it says so already.
  package func raiseFormat(to format: Int) throws(DataDirectoryError) {
    precondition(format <= DirectoryIdentity.formatVersion, "unknown format \(format)")
    guard let old = try currentIdentity() else { throw .identityMissing(path) }
    guard old.format < format else { return }
    var new = old
    new.format = format
    // Overwriting works on a full disk. The text is not shorter than before and fits into one sector, which the disk
    // writes completely or not at all.
    precondition(new.text.utf8.count <= 512, "the identity is longer than a sector")
    do throws(FileError) {
      let file = try OpenFile(identityFile, flags: O_WRONLY)
      try file.write(Array(new.text.utf8))
      try file.sync()
    } catch {
      throw DataDirectoryError(error)
    }
    // The next start tries again, and reports a failure.
    try? StoreLink(dataDirectory: path).create(inFormat: format)
  }

  /// Opens the directory to earlier releases. Neither the log nor the store may have anything of a higher format.
  package func lowerFormat(to format: Int) throws(DataDirectoryError) {
    guard var identity = try currentIdentity() else { throw .identityMissing(path) }
    identity.format = min(identity.format, format)
    try replaceIdentity(with: identity)
  }

  /// Releases the lock, so that another process can use the directory. The object must not be used
  /// afterwards.
  package func close() {
    // A tool may have replaced the store. The member's next start tries again, and reports a failure.
    if identity != nil { try? StoreLink(dataDirectory: path).refresh() }
    lock.close()
    etcdLock?.close()
  }

  private static func lock(
    _ file: String,
    otherwise inUse: DataDirectoryError
  ) throws(DataDirectoryError) -> OpenFile {
    do {
      return try OpenFile(locking: file)
    } catch {
      throw error.isLocked ? inUse : DataDirectoryError(error)
    }
  }

  /// Whether a directory contains files. Subdirectories do not count: a separate file system has `lost+found`, and some
  /// file systems show their snapshots as directories.
  private static func hasFiles(_ path: String) throws(DataDirectoryError) -> Bool {
    // EACCES means that it is a directory of another user, such as `lost+found`, which belongs to root.
    try DataDirectoryError.wrapping(Files.list(path))
      .contains { access("\(path)/\($0)/.", F_OK) != 0 && errno != EACCES }
  }

  private static func makeDirectory(_ path: String) throws(DataDirectoryError) {
    if access(path, F_OK) == 0 {
      // This does not use `stat`, because that struct's module changes where Foundation is imported as well.
      guard access("\(path)/.", F_OK) == 0 || errno != ENOTDIR else { throw .notADirectory(path) }
      guard access(path, R_OK | W_OK | X_OK) == 0 else { throw .notWritable(path, errno) }
      return
    }
    guard errno == ENOENT else { throw .cannotCreate(path, errno) }
    try DataDirectoryError.wrapping(Files.createDirectories(path))
  }
}

/// Why a data directory was rejected; `description` is meant for the operator.
package enum DataDirectoryError: Error, FileErrorWrapper, Hashable, CustomStringConvertible {
  case notADirectory(String)
  case cannotCreate(String, Int32)
  case notWritable(String, Int32)
  /// A system call on a file in the directory failed.
  case failed(file: String, Int32)
  case inUse(String, lockFile: String)
  case belongsToEtcd(String)
  /// An etcd runs on the directory.
  case etcdRuns(String)
  /// The directory has a file of etcd that the member has not taken over.
  case etcdWentOn(String, file: String)
  case unfinishedRestore(String, staging: String)
  /// The directory has a `StoreLink`, but none of Martlet's other files.
  case incompleteCopy(String)
  /// A database of etcd was written to the store through the `StoreLink`.
  case storeOverwritten(String)
  /// Another store is in the place of the `StoreLink`.
  case twoStores(String)
  case identityMissing(String)
  case identityDamaged(file: String)
  case newerFormat(Int, directory: String)
  case standby(String)
  /// The operator's key file cannot be read or written, or does not hold a key.
  case keyFile(String, reason: String)
  /// The directory is encrypted, and no key was given.
  case keyRequired(String)
  case wrongKey(String, keyFile: String)
  case notEncrypted(String)
  /// The wrapped data key of an encrypted directory is gone.
  case dataKeyMissing(file: String)
  case dataKeyDamaged(file: String)

  /// Whether a file of the member has lost or changed content. A missing or wrong key is never damage.
  package var isDamage: Bool {
    switch self {
    case .identityMissing, .identityDamaged, .dataKeyMissing, .dataKeyDamaged: true
    default: false
    }
  }

  package init(_ error: FileError) {
    let (path, code) = (error.path, error.code)
    self =
      error.operation == .createDirectory ? .cannotCreate(path, code) : .failed(file: path, code)
  }

  package var description: String {
    switch self {
    case .notADirectory(let path):
      "data directory: \(path) is not a directory"
    case .cannotCreate(let path, let code):
      "data directory: cannot create \(path): \(Self.reason(code)); --data-dir and --wal-dir select other directories"
    case .notWritable(let path, let code):
      "data directory: \(path) is not readable and writable: \(Self.reason(code))"
    case .failed(let file, let code):
      "data directory: \(file): \(Self.reason(code))"
    case .inUse(let path, let lockFile):
      "data directory \(path) is in use by another process (it holds the lock on \(lockFile))"
    case .belongsToEtcd(let path):
      "\(path) is an etcd data directory (it has member/wal or member/snap). A member takes it over "
        + "at startup; `martletutl migrate take-over` does so without starting the member"
    case .etcdRuns(let path):
      "etcd is running on \(path) (it holds the lock on member/snap/db): stop it first"
    case .etcdWentOn(let path, let file):
      "\(file) is not a file that Martlet took over: etcd has run on \(path) or its files were "
        + "replaced, so there are two histories. To keep Martlet's data, remove member/snap and etcd's "
        + "log (member/wal, or the *.wal files in --wal-dir). To discard it and take over etcd's, "
        + "remove member/IDENTITY"
    case .unfinishedRestore(let path, let staging):
      "the restore of \(path) by martletutl is still running or was interrupted; its incomplete files "
        + "are in \(staging). Wait for it or run it again. To start without the restored data, delete "
        + "that directory"
    case .incompleteCopy(let path):
      "data directory \(path) is incomplete: member/snap/db shows that Martlet has used it, but "
        + "member/db is missing. Copy the whole directory, or restore that file to a new --data-dir "
        + "with `martletutl snapshot restore --skip-hash-check`. To start without Martlet's data, "
        + "move member/snap/db away, and remove member/snap if it is then empty"
    case .storeOverwritten(let path):
      "\(path)/member/snap/db, the member's store, was overwritten with a snapshot or a database of "
        + "etcd. To use that file, restore it to a new --data-dir with `martletutl snapshot restore`. "
        + "To return to the member's data, put your copy of member/snap back, or remove "
        + "member/snap/db so that its peers repair it"
    case .twoStores(let path):
      "\(path)/member/snap/db differs from the member's store, member/db/store.mdb: it was replaced, "
        + "or copied at another time. To keep the member's data, move member/snap/db away. To use "
        + "that file instead, restore it to a new --data-dir with `martletutl snapshot restore "
        + "--skip-hash-check`"
    case .identityMissing(let path):
      "data directory \(path) is damaged: it has data, but member/IDENTITY is missing. If the data is "
        + "only in --wal-dir, check --data-dir and its mount, or replace the member"
    case .identityDamaged(let file):
      "data directory is damaged: \(file) cannot be read or its checksum is wrong"
    case .newerFormat(let version, let directory):
      "data directory \(directory) was written by a newer release (format \(version); this release "
        + "supports up to \(DirectoryIdentity.formatVersion))"
    case .standby(let path):
      "\(path) is the data directory of a standby; to make it writable, start it with --standby-of "
        + "and run `martletctl standby promote`"
    case .keyFile(let file, let reason):
      "encryption key file \(file): \(reason)"
    case .keyRequired(let path):
      "\(path) is encrypted; specify its key with --encryption-key-file"
    case .wrongKey(let path, let keyFile):
      "wrong encryption key: \(path) is encrypted with another key than the one in \(keyFile)"
    case .notEncrypted(let path):
      "\(path) is not an encrypted data directory; to encrypt one, start its member with "
        + "--encryption-key-file"
    case .dataKeyMissing(let file):
      "data directory is damaged: it is encrypted, but its data key, \(file), is missing"
    case .dataKeyDamaged(let file):
      "data directory is damaged: both copies of the data key in \(file) have a wrong checksum"
    }
  }

  private static func reason(_ code: Int32) -> String { String(cString: strerror(code)) }
}
