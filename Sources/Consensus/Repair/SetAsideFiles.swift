import Glibc
package import MartletFiles
import MartletLog
package import MartletMemberFiles

/// The stores and logs of one data directory: those in place, the staged ones, and those that are set aside. Each is in a
/// subdirectory of the store's and of the log's directory, which may be on different file systems.
///
/// Every change is durable when it returns, and may be repeated after a crash.
package struct SetAsideFiles: Sendable {
  /// The directories of one store and one log.
  package struct Place: Sendable {
    package let store: String
    package let log: String

    fileprivate var paths: [String] { [store, log] }

    fileprivate func subdirectory(_ name: String) -> Place {
      Place(store: "\(store)/\(name)", log: "\(log)/\(name)")
    }

    package var storeFile: String { "\(store)/\(DataDirectory.databaseName)" }
    package var hasStore: Bool { Files.isTaken(storeFile) }
    /// The size of the store and the log, as far as they can be read.
    package var bytes: Int {
      let segments = ((try? SetAsideFiles.logFiles(in: self)) ?? []).map { "\(log)/\($0)" }
      return ([storeFile] + segments).reduce(0) {
        $0 + ((try? OpenFile($1, flags: O_RDONLY).size()) ?? 0)
      }
    }

    /// The witness is the last file of a log to be moved.
    fileprivate var hasWitness: Bool { Files.isTaken("\(log)/\(SegmentNames.witness)") }

    package var hasLog: Bool {
      (try? SegmentedLog.exists(directory: log, files: PosixFileSystem(isDurable: true))) == true
    }
  }

  package let current: Place
  package var staged: Place { current.subdirectory(DataDirectory.stagingName) }

  private static let labelName = "SET-ASIDE"

  package init(databasePath: String, logPath: String) {
    current = Place(store: databasePath, log: logPath)
  }

  package init(_ directory: DataDirectory) {
    let (store, log) = (directory.databasePath, directory.logPath)
    self.init(
      databasePath: directory.isStaged ? Files.parent(of: store) : store,
      logPath: directory.isStaged ? Files.parent(of: log) : log
    )
  }

  package func place(of name: SetAsideName) -> Place { current.subdirectory(name.description) }

  // MARK: Set-aside files

  /// Oldest first.
  package func names() throws(FileError) -> [SetAsideName] {
    let all = try Self.list(current.store) + Self.list(current.log)
    return Set(all.compactMap { SetAsideName($0) }).sorted()
  }

  package func copies() throws(FileError) -> [SetAsideCopy] {
    try names().map { SetAsideCopy($0, SetAsideLabel(labelFile(of: $0).read())) }
  }

  private func labelFile(of name: SetAsideName) -> RecordFile {
    RecordFile("\(place(of: name).store)/\(Self.labelName)")
  }

  /// Moves the store and the log that are in place.
  package func setAside(as name: SetAsideName, _ label: SetAsideLabel) throws(FileError) {
    try Files.createDirectories(place(of: name).store)
    if !labelFile(of: name).exists { try labelFile(of: name).write(label.fields) }
    try move(from: current, to: place(of: name))
  }

  /// Moves them without a `RepairRecord`, and returns their name. The store is moved first, which shows whether an
  /// interrupted attempt has to be resumed.
  @discardableResult
  package func setAsideUnrecorded(_ label: SetAsideLabel) throws(FileError) -> SetAsideName {
    let names = try names()
    var name = SetAsideName(after: names)
    if !current.hasStore, let last = names.last, !place(of: last).hasWitness { name = last }
    releaseReserves()
    try setAside(as: name, label)
    return name
  }

  /// The files that were in place must have been set aside.
  func putBack(_ name: SetAsideName) throws(FileError) {
    try move(from: place(of: name), to: current)
    try delete(name)
  }

  /// The store goes first, so that the remains of an interrupted deletion cannot be put back, and the label last.
  package func delete(_ name: SetAsideName) throws(FileError) {
    let place = place(of: name)
    if place.hasStore {
      try Files.remove(place.storeFile)
      try Files.syncDirectory(place.store)
    }
    try remove(place)
  }

  // MARK: Staged files

  package var hasStagedFiles: Bool { staged.paths.contains(where: Files.exists) }

  /// The files that were in place must have been set aside.
  func adoptStaged() throws(FileError) {
    try move(from: staged, to: current)
    try removeStaged()
  }

  func removeStaged() throws(FileError) {
    if hasStagedFiles { try remove(staged) }
  }

  // MARK: Files in place

  /// Frees the space of files that hold no data: reserves and spare segments.
  package func releaseReserves() {
    for directory in current.paths + staged.paths {
      for name in (try? Files.list(directory)) ?? [] where Self.isReserve(name) {
        unlink("\(directory)/\(name)")
      }
    }
  }

  private static func isReserve(_ name: String) -> Bool {
    [DataDirectory.databaseName + ".reserve", SegmentNames.reserve, SegmentNames.preparing]
      .contains(name) || SegmentNames.isSpare(name)
  }

  /// Deletes the log that is in place. The store must hold all its entries.
  package func discardLog() throws(FileError) {
    for name in try Self.logFiles(in: current) { try Files.remove("\(current.log)/\(name)") }
    try Files.syncDirectory(current.log)
  }

  // MARK: File operations

  private func move(from source: Place, to target: Place) throws(FileError) {
    let store = source.hasStore ? [DataDirectory.databaseName] : []
    try Self.move(store, from: source.store, to: target.store)
    try Self.move(Self.logFiles(in: source), from: source.log, to: target.log)
  }

  private static func move(_ names: [String], from: String, to: String) throws(FileError) {
    if !names.isEmpty { try Files.createDirectories(to) }
    for name in names { try Files.move("\(from)/\(name)", to: "\(to)/\(name)") }
    // An interrupted attempt may have moved everything, but synced nothing.
    for directory in [to, from] where Files.exists(directory) { try Files.syncDirectory(directory) }
  }

  private func remove(_ place: Place) throws(FileError) {
    for path in place.paths.reversed() {
      Files.removeTree(path)
      if Files.isTaken(path) { try FileError.check(.remove, path) { rmdir(path) } }
      try Files.syncDirectory(Files.parent(of: path))
    }
  }

  /// `--wal-dir` may also hold unrelated files.
  private static func logFiles(in place: Place) throws(FileError) -> [String] {
    try list(place.log).filter { SegmentNames.isOwn($0) && $0 != SegmentNames.lock }
  }

  private static func list(_ directory: String) throws(FileError) -> [String] {
    guard Files.exists(directory) else { return [] }
    return try Files.list(directory)
  }
}
