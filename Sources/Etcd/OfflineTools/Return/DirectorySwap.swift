import Glibc
import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletMemberFiles

/// Replaces a member's files with etcd's, and sets the former aside. `Etcd/README.md` has the steps.
///
/// From `begin` until `finish` has placed etcd's database, neither server starts. `finish` can be repeated after any interruption.
struct DirectorySwap {
  /// The directory of etcd's log.
  let logDirectory: String
  private let path: String
  private let hasLogFlag: Bool

  private var member: String { "\(path)/member" }
  private var database: String { DataDirectory.etcdDatabase(path: path) }
  /// It has etcd's new files, receives the member's own, and finally gets the name in its file `NAME`.
  private var work: String { DataDirectory.unfinishedReturn(in: path) }
  private var draft: String { work + ".part" }

  init(dataDirectory: String, logDirectory: String?) {
    path = dataDirectory
    hasLogFlag = logDirectory != nil
    self.logDirectory = logDirectory ?? "\(dataDirectory)/member/wal"
  }

  var isUnfinished: Bool { Files.exists("\(work)/NAME") }

  static func device(of path: String) -> UInt64? {
    var info = stat()
    return stat(path, &info) == 0 ? UInt64(info.st_dev) : nil
  }

  /// Throws if the files cannot be renamed.
  func checkAccess() throws {
    for folder in [path, member, "\(member)/snap", logDirectory] {
      try DataDirectory.checkAccess(folder)
    }
    // Only folders, because an overlay file system reports another device for its files.
    for entry in try [member, "\(member)/snap"] + movedEntries(of: member)
    where Files.exists("\(entry)/.") && Self.device(of: entry) != Self.device(of: path) {
      throw MigrationError.file(
        path: entry,
        reason: "is on another file system than the data directory, so it cannot be set aside"
      )
    }
  }

  /// Removes what an interrupted `begin` has written.
  func discardDraft() { Files.removeTree(draft) }

  /// Writes etcd's files beside the member's, and reads them back.
  func begin(
    _ snapshot: ReturnSnapshot,
    memberID: MemberID,
    clusterID: ClusterID,
    _ report: @escaping ProgressReport
  ) throws {
    defer { discardDraft() }
    let new: String = "\(draft)/new"
    for folder in [
      "", "/member", "/member/snap", "/new", "/new/member", "/new/member/snap", "/new/wal",
    ] {
      try makeFolder(draft + folder)
    }
    try copy(snapshot.source, to: DataDirectory.etcdDatabase(path: new), report)
    let files = EtcdRaftFiles(for: snapshot.content, memberID: memberID, clusterID: clusterID)
    try write(files.log.bytes, to: "\(new)/wal/\(files.log.name)")
    try write(files.snapshot.bytes, to: "\(new)/member/snap/\(files.snapshot.name)")
    _ = try SnapshotOrigin.ofEtcd(dataDirectory: new, logDirectory: "\(new)/wal", report)
    try write(Array("before-etcd-\(Timestamp.now.milliseconds)".utf8), to: "\(draft)/NAME")
    try move(draft, to: work)
  }

  /// Returns the folders with the member's former files.
  func finish() throws -> [String] {
    let name = String(
      decoding: try OpenFile(reading: "\(work)/NAME").read(bytesMax: 100),
      as: UTF8.self
    )
    let ready: String = "\(work)/ready"
    let formerLog: String = "\(logDirectory)/\(name)"
    if Files.exists("\(work)/new") {
      try setAside(logTo: formerLog)
      try move("\(work)/new", to: ready)
    }
    if Files.exists(DataDirectory.etcdDatabase(path: ready)) {
      try makeFolder(logDirectory)
      for (source, target) in [
        ("\(ready)/wal", logDirectory), ("\(ready)/member/snap", "\(member)/snap"),
      ] {
        for file in try Files.list(source) where file != "db" {
          let input = try OpenFile(reading: "\(source)/\(file)")
          try write(input.read(bytesMax: .max), to: "\(target)/\(file)")
        }
      }
      try move(DataDirectory.etcdDatabase(path: ready), to: database)
    }
    Files.removeTree(ready)
    try move(work, to: "\(path)/\(name)")
    return ["\(path)/\(name)", formerLog].filter(Files.exists)
  }

  private func setAside(logTo formerLog: String) throws {
    // Without a database, etcd would start empty. So an invalid one replaces the old one in one step.
    let formerDatabase: String = DataDirectory.etcdDatabase(path: work)
    StoreLink(dataDirectory: path).removePlaceholder()
    if Files.isTaken(database), !Files.isTaken(formerDatabase) {
      try FileError.check(.rename, database) { link(database, formerDatabase) }
      try Files.syncDirectory(Files.parent(of: formerDatabase))
    }
    try makeFolder("\(member)/snap")
    try write(Array("Repeat `martletutl migrate to-etcd restore`.\n".utf8), to: database)
    for entry in try movedEntries(of: member) + movedEntries(of: "\(member)/snap") {
      try move(entry, to: work + entry.dropFirst(path.count))
    }
    guard isLogSeparate else { return }
    try makeFolder(formerLog)
    // Other folders, such as lost+found, are not the member's.
    for name in try Files.list(logDirectory)
    where !Files.exists("\(logDirectory)/\(name)/.") || name == DataDirectory.stagingName {
      try move("\(logDirectory)/\(name)", to: "\(formerLog)/\(name)")
    }
  }

  /// Such a directory stays where it is, and its files are set aside within it.
  private var isLogSeparate: Bool {
    hasLogFlag || Self.device(of: logDirectory).map { $0 != Self.device(of: path) } == true
  }

  private func movedEntries(of folder: String) throws(FileError) -> [String] {
    func identity(_ path: String) -> [UInt64] {
      var info = stat()
      return stat(path, &info) == 0 ? [UInt64(info.st_dev), UInt64(info.st_ino)] : []
    }
    return try Files.list(folder).map { "\(folder)/\($0)" }.filter {
      $0 != database && $0 != "\(member)/snap"
        && !(isLogSeparate && identity($0) == identity(logDirectory))
    }
  }

  // MARK: Durable changes that keep the owner

  private func makeFolder(_ folder: String) throws(FileError) {
    try Files.createDirectories(folder)
    if try Files.list(folder).isEmpty { try OpenFile(reading: folder).takeOwner(of: member) }
  }

  private func move(_ source: String, to target: String) throws(FileError) {
    try Files.move(source, to: target)
    for place in [target, source] { try Files.syncDirectory(Files.parent(of: place)) }
  }

  private func write(_ bytes: [UInt8], to target: String) throws {
    try write(to: target) { try $0.write(bytes) }
  }

  private func write(to target: String, _ fill: (OpenFile) throws -> Void) throws {
    let file = try AtomicFile(target)
    defer { file.discard() }
    try file.temporary.takeOwner(of: member)
    try fill(file.temporary)
    try file.commit()
  }

  private func copy(
    _ source: SnapshotSource,
    to target: String,
    _ report: @escaping ProgressReport
  ) throws {
    try write(to: target) { output in
      try source.verify(skips: false, report) { try output.writeBehind($0) }
    }
  }
}
