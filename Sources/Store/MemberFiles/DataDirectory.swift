import Glibc
package import MartletBase
package import MartletFiles

// A member's directory, `--data-dir`:
//
//     <data-dir>/              mode 0700
//       member/                mode 0700
//         LOCK                 flock'ed by the process that runs the member; empty
//         IDENTITY             whose data this is: see `DirectoryIdentity`
//         IDENTITY.tmp         only during a write; ignored and overwritten
//         ETCD, ETCD-FILES     only where the data was taken over from an etcd: see `DataDirectory+Etcd` in EtcdFiles
//         log/                 segments of the replicated log, unless they have a directory elsewhere;
//                              `segment.reserve`, which has no content and holds space for a full disk
//         db/                  the store; `quota-exceeded` beside it while the alarm that this member raised is on;
//                              `store.mdb.reserve`, which has no content and holds space for a full disk
//
// IDENTITY is written before anything is stored in `log` or `db`, so a directory with data but without
// IDENTITY is damaged.
//
// A directory of etcd has `member/wal` and `member/snap`, and no IDENTITY. When a member takes its data over, it makes
// its own files beside them and writes IDENTITY last: what there is without it is of an attempt that was cut off.

/// A member's data directory, opened and locked by this process.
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

  private var identityFile: String { path + "/member/IDENTITY" }
  private let lock: OpenFile
  /// On etcd's database, if there is one, so that no etcd runs on the directory at the same time.
  private let etcdLock: OpenFile?

  /// The name of the store's file.
  package static let databaseName = "store.mdb"

  /// Opens and locks the directory. If it is missing, it is created with mode 0700, as are missing
  /// directories above it. `logPath` is the directory of the log when that is elsewhere.
  ///
  /// A directory of etcd is refused, unless its data is to be taken over: `takesOver`. The caller then has to remove
  /// what an earlier attempt left in `logPath` and `databasePath`. Whether etcd has run on the directory after a
  /// take-over is not checked here: see `openChecked` in EtcdFiles.
  package init(
    path: String,
    logPath: String? = nil,
    takesOver: Bool = false
  ) throws(DataDirectoryError) {
    let member = path + "/member"
    try Self.makeDirectory(path)
    if !takesOver, Self.belongsToEtcd(path: path) { throw .belongsToEtcd(path) }
    try Self.makeDirectory(member)
    lock = try Self.lock(member + "/LOCK", otherwise: .inUse(path, lockFile: member + "/LOCK"))
    let database = Self.etcdDatabase(path: path)
    etcdLock = Files.exists(database) ? try Self.lock(database, otherwise: .etcdRuns(path)) : nil
    self.path = path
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
  }

  package static func etcdDatabase(path: String) -> String { path + "/member/snap/db" }

  /// Whether etcd has made the directory. The log of a member of Martlet may have been given etcd's place.
  package static func belongsToEtcd(path: String) -> Bool {
    !hasData(path: path)
      && (Files.exists(path + "/member/wal") || Files.exists(path + "/member/snap"))
  }

  /// Whether a member has begun to use the directory, which need not exist.
  package static func hasData(path: String) -> Bool {
    Files.exists(path + "/member/IDENTITY")
  }

  /// Writes the member and cluster that the data belongs to, which cannot be changed later. Only for a new
  /// directory, before any data is written.
  package func writeIdentity(memberID: MemberID, clusterID: ClusterID) throws(DataDirectoryError) {
    precondition(identity == nil, "the directory has an identity: \(String(describing: identity))")
    let identity = DirectoryIdentity(memberID: memberID, clusterID: clusterID)
    try DataDirectoryError.wrapping(
      AtomicFile.replace(identityFile, with: Array(identity.text.utf8))
    )
  }

  /// Records that the directory holds data of a newer format, unless it says so already.
  package func raiseFormat(to format: Int) throws(DataDirectoryError) {
    precondition(format <= DirectoryIdentity.formatVersion, "unknown format \(format)")
    guard let old = try DirectoryIdentity.read(identityFile, directory: path) else {
      throw .identityMissing(path)
    }
    guard old.format < format else { return }
    let new = DirectoryIdentity(memberID: old.memberID, clusterID: old.clusterID, format: format)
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
  }

  /// Releases the lock, so that another process can use the directory. The object must not be used
  /// afterwards.
  package func close() {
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

/// Why a data directory was refused; `description` is meant for the operator.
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
  case identityMissing(String)
  case identityDamaged(file: String)
  case newerFormat(Int, directory: String)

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
      "data directory: cannot create \(path): \(Self.reason(code))"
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
    case .identityMissing(let path):
      "data directory \(path) is damaged: it has data, but member/IDENTITY is missing"
    case .identityDamaged(let file):
      "data directory is damaged: \(file) cannot be read or its checksum is wrong"
    case .newerFormat(let version, let directory):
      "data directory \(directory) was written by a newer release (format \(version); this release "
        + "supports up to \(DirectoryIdentity.formatVersion))"
    }
  }

  private static func reason(_ code: Int32) -> String { String(cString: strerror(code)) }
}
