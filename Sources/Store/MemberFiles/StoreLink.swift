import Glibc
package import MartletFiles
import Synchronization

/// The store's second name, a hard link at the path of etcd's database, `member/snap/db`.
///
/// Scripts test that path to find out whether a member has data, and copy it or its folder as a backup. etcd refuses to start
/// on the file, because it is not in etcd's format. An empty file `member/LINKED-<inode>` marks the file that was linked, which
/// tells a former store from a file that an operator has put there.
package struct StoreLink: Sendable {
  /// LMDB's magic number, and its offset in the store's file.
  package static let storeMark: (value: UInt32, offset: Int) = (0xBEEF_C0DE, 16)

  /// The magic number of etcd's database, which has the same offset.
  private static let etcdMark: UInt32 = 0xED0C_DAED
  private static let target = "../db/\(DataDirectory.databaseName)"
  private static let markerPrefix = "LINKED-"
  private static let comparedBytes = 1 << 20
  /// Several threads of a member change the link.
  private static let changing = Mutex<Void>(())

  private let directory: String
  private var member: String { directory + "/member" }
  private var store: String { "\(member)/db/\(DataDirectory.databaseName)" }
  private var path: String { DataDirectory.etcdDatabase(path: directory) }
  private var temporary: String { path + ".link" }
  private var folder: String { Files.parent(of: path) }

  package init(dataDirectory: String) {
    directory = dataDirectory
  }

  /// Whether the path has the link, or a copy of a store.
  package var exists: Bool { isSymbolic || ![.missing, .overwritten, .foreign].contains(state) }

  /// Where such a copy may have been set aside. It is never read.
  package var copyPath: String { path + ".copy" }

  /// Whether `member/snap` exists only for the link.
  var isAlone: Bool {
    let own = [path, copyPath, temporary]
    return exists
      && (try? Files.list(folder))?.allSatisfy { own.contains("\(folder)/\($0)") } == true
  }

  /// Links the current store, unless the path has another's file. Where no hard link is possible, it leaves a symbolic one or
  /// else a placeholder, and throws.
  package func create() throws(FileError) {
    try Self.changing.withLock { _ throws(FileError) in
      switch state {
      case .missing: if !Files.isTaken(path), Files.exists(store) { try replace() }
      case .symbolic, .outdated: try replace()
      case .current: try markOnly(path)
      case .overwritten, .onlyStore, .copy, .foreign: break
      }
    }
  }

  /// Call it after the store's file may have been replaced or moved, because the link keeps the former file and its space.
  package func refresh() throws(FileError) {
    if Self.changing.withLock({ _ in exists && !isSymbolic }) { try create() }
  }

  /// The file that `settle` makes the store. Throws if the member cannot use what an operator has put at the path.
  package func storeFile() throws(DataDirectoryError) -> String {
    switch state {
    case .overwritten: throw .storeOverwritten(directory)
    case .copy where try !DataDirectoryError.wrapping(equalsStore()): throw .twoStores(directory)
    case .onlyStore: path
    default: store
    }
  }

  /// Makes both names lead to `storeFile`. The directory must be locked.
  package func settle() throws(DataDirectoryError) {
    if try storeFile() == path {
      try DataDirectoryError.wrapping(Files.move(path, to: store))
      try DataDirectoryError.wrapping(Files.syncDirectory(Files.parent(of: store)))
      // The member tries again, and reports a failure.
      try? replace()
    } else if state == .copy {
      // Left in place, the copy would differ at the next start.
      do { try replace() } catch { if state == .copy { unlink(path) } }
    }
  }

  // MARK: Changes

  /// A file system without links has an empty folder at the path. Without it, etcd would rebuild a database from its old log. Unlike a
  /// file, it cannot be copied as a backup by mistake.
  package func removePlaceholder() {
    rmdir(path)
  }

  private func replace() throws(FileError) {
    try Files.createDirectories(folder)
    defer {
      discardTemporary()
      // An empty folder would mark the directory as etcd's.
      rmdir(folder)
    }
    do throws(FileError) {
      discardTemporary()
      try FileError.check(.write, path) { link(Files.followingLinks(store), temporary) }
      try Files.syncDirectory(folder)
      try mark(temporary)
      try publish()
    } catch {
      discardTemporary()
      // The target is elsewhere if `member/snap` is itself a link.
      let canLink = Files.exists(Files.parent(of: "\(folder)/\(Self.target)"))
      if !isSymbolic, canLink, symlink(Self.target, temporary) == 0 {
        try publish()
      } else if !Files.isTaken(path), !error.isMissing {
        try Files.createDirectories(path)
      }
      // During a repair there may be no store yet.
      guard error.isMissing else { throw error }
    }
  }

  /// The marker goes first: a marked store without a second name means that someone else has replaced the link.
  private func discardTemporary() {
    if let file = Self.examine(temporary) { unlink(marker(of: file)) }
    unlink(temporary)
  }

  private func publish() throws(FileError) {
    removePlaceholder()
    try Files.move(temporary, to: path)
    try Files.syncDirectory(folder)
    try markOnly(isSymbolic ? nil : path)
  }

  @discardableResult
  private func mark(_ file: String) throws(FileError) -> String? {
    guard let marker = Self.examine(file).map(marker(of:)) else { return nil }
    guard !Files.exists(marker) else { return marker }
    try OpenFile(marker, flags: O_WRONLY | O_CREAT).close()
    try Files.syncDirectory(member)
    return marker
  }

  /// Removes the markers of all other files, whose inodes may be reused.
  package func markOnly(_ file: String?) throws(FileError) {
    var kept: String?
    if let file { kept = try mark(file) }
    for name in try Files.list(member) where name.hasPrefix(Self.markerPrefix) {
      if "\(member)/\(name)" != kept { try Files.remove("\(member)/\(name)") }
    }
  }

  // MARK: Observations

  private var state: StoreLinkState {
    let link = isPlaceholder ? nil : Self.examine(path)
    let store = Self.examine(store)
    return StoreLinkState(
      link: link,
      store: store,
      isSymbolic: isSymbolic,
      isMarked: link.map { Files.exists(marker(of: $0)) } ?? false,
      isStoreMarked: store.map { Files.exists(marker(of: $0)) } ?? false,
      isRepairing: StateFile.repair.exists(in: directory)
    )
  }

  private var isPlaceholder: Bool { (try? Files.list(path))?.isEmpty == true }

  /// A placeholder counts as a symbolic link.
  private var isSymbolic: Bool {
    isPlaceholder || Files.followingLinks(path) == Files.followingLinks("\(folder)/\(Self.target)")
  }

  private func marker(of file: StoreLinkState.File) -> String {
    "\(member)/\(Self.markerPrefix)\(file.inode)"
  }

  private static func examine(_ path: String) -> StoreLinkState.File? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    let bytes = (try? OpenFile(reading: path).read(bytesMax: 4, at: storeMark.offset)) ?? []
    let mark: UInt32 = bytes.reversed().reduce(0) { $0 << 8 | UInt32($1) }
    return StoreLinkState.File(
      device: UInt64(status.st_dev),
      inode: UInt64(status.st_ino),
      nameCount: Int(status.st_nlink),
      content: mark == storeMark.value ? .store : mark == etcdMark ? .etcd : .other
    )
  }

  private func equalsStore() throws(FileError) -> Bool {
    guard Files.exists(store) else { return false }
    let own = try OpenFile(reading: store)
    let other = try OpenFile(reading: path)
    while true {
      let left = try own.read(bytesMax: Self.comparedBytes)
      let right = try other.read(bytesMax: Self.comparedBytes)
      guard left.count == right.count, memcmp(left, right, left.count) == 0 else { return false }
      if left.isEmpty { return true }
    }
  }
}
