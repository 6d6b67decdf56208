import Glibc
import MartletBoltFile
import MartletFiles
package import MartletMemberFiles

// A member's record of the etcd whose directory it has taken over. The file `member/ETCD` is one line of text,
//
//     database transaction 1234
//
// with the number of the last change of etcd's database. `member/ETCD-FILES` repeats that line,
// followed by an `EtcdFileList`. If the directory has a file of
// etcd that is not in the list, it is rejected: the member does not have what was written to etcd,
// and etcd does not have what was written to the member.
extension DataDirectory {
  /// Opens the directory like `init`, and throws `etcdWentOn` if it has files of etcd that the member has not taken over.
  package static func openChecked(
    path: String,
    logPath: String?,
    takesOver: Bool = false
  ) throws(DataDirectoryError) -> DataDirectory {
    let directory = try DataDirectory(path: path, logPath: logPath, takesOver: takesOver)
    if directory.identity != nil { try directory.checkEtcdFiles() }
    return directory
  }

  /// The path of etcd's database after the take-over.
  package static func retiredEtcdDatabase(path: String) -> String {
    etcdDatabase(path: path) + ".taken-over"
  }

  /// Whether etcd's database is missing or has no content. etcd's offline tools, such as `etcdutl defrag`, create an empty
  /// one where there is none.
  static func lacksEtcdDatabase(path: String) -> Bool {
    if StoreLink(dataDirectory: path).exists { return true }
    let database = etcdDatabase(path: path)
    do {
      if try Files.read(database, bytesMax: 1)?.isEmpty != false { return true }
      var hasBucket = false
      try BoltFile(path: database).forEachBucket { _, _ in hasBucket = true }
      return !hasBucket
    } catch {
      return false
    }
  }

  private static let title = "database transaction "
  private static let textBytesMax = 100
  private static let listBytesMax = 1 << 20

  private var etcdFile: String { StateFile.etcd.path(in: path) }
  private var etcdListFile: String { StateFile.etcdFiles.path(in: path) }

  /// The last change of etcd's database that was taken over; nil when the data is not etcd's.
  func takenOverTransaction() throws(DataDirectoryError) -> UInt64? {
    guard let text = try text(of: etcdFile, bytesMax: Self.textBytesMax) else { return nil }
    guard text.hasPrefix(Self.title), text.hasSuffix("\n"),
      let number = UInt64(text.dropFirst(Self.title.count).dropLast())
    else { throw .identityDamaged(file: etcdFile) }
    return number
  }

  /// Records which files of etcd are taken over. To be called before anything is written to `logPath` and
  /// `databasePath`: without an identity, the record says that an attempt was interrupted.
  func writeTakenOver() throws(DataDirectoryError) {
    let transaction = etcdTransaction ?? 0
    try replace(etcdFile, with: "\(Self.title)\(transaction)\n")
    try writeEtcdList(transaction)
  }

  /// Renames etcd's database after a take-over, so that a backup job that still copies its path does not save
  /// outdated data. Returns whether it was renamed now.
  @discardableResult
  package func retireEtcdDatabase() throws(DataDirectoryError) -> Bool {
    guard let transaction = try takenOverTransaction() else { return false }
    if try etcdList(transaction) == nil { try writeEtcdList(transaction) }
    let database = Self.etcdDatabase(path: path)
    guard Files.exists(database), !StoreLink(dataDirectory: path).exists else { return false }
    let retired = Self.retiredEtcdDatabase(path: path)
    // An empty file must not replace the database of an earlier take-over.
    let isEmpty = Self.lacksEtcdDatabase(path: path)
    try DataDirectoryError.wrapping(
      isEmpty ? Files.remove(database) : Files.move(database, to: retired)
    )
    try DataDirectoryError.wrapping(Files.syncDirectory(Files.parent(of: database)))
    return !isEmpty
  }

  /// The paths of etcd's own files that are still there, and of a copy of the store among them.
  package func etcdFiles() throws(DataDirectoryError) -> [String] {
    let copy = StoreLink(dataDirectory: path).copyPath
    let used: [String] = try EtcdFileList.paths(in: path, logPath: logPath)
    let unused: [String] = try EtcdFileList.leftovers(in: path, logPath: logPath)
    return used + unused + (Files.exists(copy) ? [copy] : [])
  }

  /// A message for the operator of an encrypted member if etcd's own files are still there.
  package func plainEtcdFilesWarning() throws(DataDirectoryError) -> String? {
    let places = Set(try etcdFiles().map(Files.parent))
    guard !places.isEmpty else { return nil }
    let names = places.sorted().map { $0 == logPath ? "\($0) (*.wal)" : $0 }
    return "etcd's files in \(names.joined(separator: " and ")) are not encrypted; "
      + "remove them when you no longer need to return to etcd"
  }

  /// Throws `.etcdWentOn` unless all files of etcd in the directory are ones that were taken over.
  package func checkEtcdFiles() throws(DataDirectoryError) {
    guard let transaction = try takenOverTransaction() else {
      // A separate directory for the log may have files of an etcd with another data directory.
      guard let file = try EtcdFileList.paths(in: path, logPath: nil).first else { return }
      throw .etcdWentOn(path, file: file)
    }
    if let list = try etcdList(transaction) {
      let files = try EtcdFileList.paths(in: path, logPath: logPath)
      for file in files where try !list.contains(file) { throw .etcdWentOn(path, file: file) }
      return
    }
    // Without a list, only the database can be compared. A defragmentation lowers the number.
    let database = Self.etcdDatabase(path: path)
    guard Self.lacksEtcdDatabase(path: path) || etcdTransaction == transaction else {
      throw .etcdWentOn(path, file: database)
    }
  }

  private var etcdTransaction: UInt64? {
    try? BoltFile(path: Self.etcdDatabase(path: path)).transaction
  }

  /// Nil when there is no list for this take-over.
  private func etcdList(_ transaction: UInt64) throws(DataDirectoryError) -> EtcdFileList? {
    guard let text = try text(of: etcdListFile, bytesMax: Self.listBytesMax) else { return nil }
    let heading = "\(Self.title)\(transaction)\n"
    guard text.hasPrefix(heading) else { return nil }
    guard let list = EtcdFileList(text: text.dropFirst(heading.count)) else {
      throw .identityDamaged(file: etcdListFile)
    }
    return list
  }

  private func writeEtcdList(_ transaction: UInt64) throws(DataDirectoryError) {
    let list = try EtcdFileList(of: try EtcdFileList.paths(in: path, logPath: logPath))
    try replace(etcdListFile, with: "\(Self.title)\(transaction)\n\(list.text)")
  }

  private func text(of file: String, bytesMax: Int) throws(DataDirectoryError) -> String? {
    try DataDirectoryError.wrapping(Files.read(file, bytesMax: bytesMax))
      .map { String(decoding: $0, as: UTF8.self) }
  }

  private func replace(_ file: String, with text: String) throws(DataDirectoryError) {
    try DataDirectoryError.wrapping(AtomicFile.replace(file, with: Array(text.utf8)))
  }

  /// Removes everything but etcd's files, after an attempt to take these over has failed. `logPath` and
  /// `databasePath` should have no files of a member any more. The object must not be used afterwards.
  func abandonTakeOver() {
    try? removeUnusedDataKey()
    rmdir(path + "/member/log")
    // The take-over record stays while there are files that only it accounts for.
    if rmdir(databasePath) == 0 || errno == ENOENT { unlink(etcdFile) }
    for name in ["ETCD.tmp", "ETCD-FILES", "ETCD-FILES.tmp", "IDENTITY.tmp", "LOCK"] {
      unlink("\(path)/member/\(name)")
    }
    close()
  }
}
