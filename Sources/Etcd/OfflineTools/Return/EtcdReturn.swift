import Glibc
import MartletBase
package import MartletEtcdFiles
import MartletFiles
import MartletLog
package import MartletMemberFiles
import MartletMembership
import MartletStorage

/// The steps of one member's return to etcd with the cluster's current data.
package struct EtcdReturn {
  package enum Outcome {
    /// `setAside` has the folders with the member's previous files.
    case returned(setAside: [String])
    case wasReturned
  }

  private let directory: DataDirectory
  private let logDirectory: String?
  private let keyring: Keyring?
  /// etcd's quota with the member's flags; nil if there is none.
  private let quotaBytes: Int?
  private let swap: DirectorySwap

  /// etcd allocates two segments of its log.
  private static let logBytes: Int = 128 << 20

  package init(dataDirectory: String, logDirectory: String?, keyring: Keyring?, quotaBytes: Int?) {
    directory = DataDirectory(viewing: dataDirectory, logPath: logDirectory)
    self.logDirectory = logDirectory
    self.keyring = keyring
    self.quotaBytes = quotaBytes
    swap = DirectorySwap(dataDirectory: dataDirectory, logDirectory: logDirectory)
  }

  /// The dry run, with a snapshot of the running cluster in the folder that will get the members' snapshots.
  package func check(_ snapshot: ReturnSnapshot, _ report: @escaping ProgressReport) throws {
    let own: DirectoryIdentity = try identity()
    _ = try directory.readDataKey(with: keyring)
    try snapshot.source.verify(skips: false, report)
    let members: [Member] = snapshot.content.members
    guard members.contains(where: { $0.id == own.memberID }) else {
      throw MigrationError.file(path: snapshot.source.path, reason: "is of another cluster")
    }
    if let unstarted = members.first(where: { $0.name.isEmpty && !$0.isLearner }) {
      throw MigrationError.flags(
        "member \(unstarted.id) has never started; start or remove it first"
      )
    }
    let folder: String = Files.parent(of: snapshot.source.path)
    if let old = try ReturnSnapshot.all(in: folder).first(where: {
      $0.content.origin?.clusterID == own.clusterID
    }) {
      throw MigrationError.file(
        path: old.source.path,
        reason: "is from an earlier attempt; use an empty directory"
      )
    }
    try DataDirectory.checkAccess(folder)
    let storeBytes: Int = try OpenFile(reading: directory.databaseFile).size()
    try checkRoom(
      for: snapshot,
      besides: [(folder, members.count * (snapshot.source.contentBytes + storeBytes))]
    )
  }

  /// Saves the stopped member's snapshot in `folder`, and returns its path.
  package func save(in folder: String, _ report: @escaping ProgressReport) throws -> String {
    try DataDirectory.refuseUnfinishedRestore(of: directory.path)
    guard !DataDirectory.belongsToEtcd(path: directory.path) else {
      throw MigrationError.file(
        path: directory.path,
        reason: "has etcd's files, so there is nothing to save; continue with `restore`"
      )
    }
    let identity: DirectoryIdentity = try identity()
    let path: String = ReturnSnapshot.path(of: identity.memberID, in: folder)
    let store: OfflineStore = try openStore(report)
    let own: SnapshotOrigin = origin(of: identity, in: store)
    if let earlier = try? ReturnSnapshot(path: path).content.origin {
      try ReturnChoice.checkHistory(of: [earlier], own: own)
    }
    try Files.createDirectories(folder)
    _ = try EtcdExport.run(store, to: path, origin: own, report)
    return path
  }

  /// Replaces the stopped member's files with etcd's. A refusal changes nothing, and any failure can be repeated.
  package func restore(
    from folder: String,
    absent: [String],
    _ report: @escaping ProgressReport
  ) throws -> Outcome {
    guard Files.exists("\(directory.path)/member") else {
      throw MigrationError.file(
        path: directory.path,
        reason:
          "has no member's files; check --data-dir. If they are lost, remove the member and add it again once etcd runs"
      )
    }
    // The member's own lock is among the files that are set aside.
    let lock = try OpenFile(reading: directory.path)
    defer { lock.close() }
    try lock.waitForLock()
    if swap.isUnfinished { return .returned(setAside: try swap.finish()) }
    try directory.checkIsUnused()
    defer { directory.close() }
    let (own, server) = try examine(report)
    let snapshots: [ReturnSnapshot] = try ReturnSnapshot.all(in: folder)
    let candidates: [ReturnChoice.Candidate] = snapshots.compactMap { snapshot in
      snapshot.content.origin.map { .init(origin: $0, members: snapshot.content.members) }
    }
    let choice = try ReturnChoice(among: candidates, absent: absent, own: own, server: server)
    guard let chosen = choice.snapshot,
      let snapshot = snapshots.first(where: { $0.content.origin == chosen })
    else { return .wasReturned }
    swap.discardDraft()
    try checkRoom(for: snapshot)
    if !directory.isLocked { try directory.lock() }
    try swap.begin(snapshot, memberID: own.memberID, clusterID: chosen.nextClusterID, report)
    return .returned(setAside: try swap.finish())
  }

  /// Locks Martlet's directory, and finds the end of its log.
  private func examine(
    _ report: @escaping ProgressReport
  ) throws -> (SnapshotOrigin, ReturnChoice.Server) {
    if DataDirectory.belongsToEtcd(path: directory.path) {
      guard Files.exists(swap.logDirectory) else { throw Self.missingLog(swap.logDirectory) }
      let (origin, hasEntries) = try SnapshotOrigin.ofEtcd(
        dataDirectory: directory.path,
        logDirectory: swap.logDirectory,
        report
      )
      return (origin, hasEntries ? .etcd : .unusedEtcd)
    }
    let identity: DirectoryIdentity = try identity()
    _ = try directory.readDataKey(with: keyring)
    // A damaged member can return as an absent one.
    let own: SnapshotOrigin = origin(of: identity, in: try? openStore(report))
    try directory.lock()
    return (own, .martlet)
  }

  private func openStore(_ report: @escaping ProgressReport) throws -> OfflineStore {
    try OfflineStore(
      .dataDirectory(directory.path, logDirectory: logDirectory),
      keyring: keyring,
      countsUnapplied: false,
      report
    )
  }

  /// A log whose end is unknown counts as newer than any other.
  private func origin(of identity: DirectoryIdentity, in store: OfflineStore?) -> SnapshotOrigin {
    let end: (term: Term, index: LogIndex)? = try? store?.log.get()?.end
    // The lock file is created with the directory, and never written.
    var lock = stat()
    stat(StateFile.lock.path(in: directory.path), &lock)
    return SnapshotOrigin(
      clusterID: identity.clusterID,
      memberID: identity.memberID,
      term: end?.term ?? Term(.max),
      index: end?.index ?? .zero,
      directory: UInt64(lock.st_ino)
        ^ UInt64(truncatingIfNeeded: lock.st_mtim.tv_sec << 30 | lock.st_mtim.tv_nsec)
    )
  }

  /// Throws unless the flags lead to the files of a Martlet member.
  private func identity() throws -> DirectoryIdentity {
    try OfflineDirectory.checkExists(directory.path, logDirectory: logDirectory)
    try directory.refuseStandby()
    guard let identity = try directory.currentIdentity(),
      (try? Files.list(directory.logPath))?.contains(where: SegmentNames.isOwn) == true
    else {
      throw Self.missingLog(directory.logPath)
    }
    return identity
  }

  private static func missingLog(_ path: String) -> MigrationError {
    .file(path: path, reason: "contains no log; check --wal-dir")
  }

  private func checkRoom(
    for snapshot: ReturnSnapshot,
    besides others: [(path: String, bytes: Int)] = []
  ) throws {
    let bytes: Int = snapshot.source.contentBytes
    // With less than a tenth to spare, etcd would raise its alarm before an operator could react.
    if let quotaBytes, bytes + bytes / 10 > quotaBytes {
      throw MigrationError.flags(
        "etcd does not compress, so its database takes \(bytes) bytes of a quota of \(quotaBytes); "
          + "add --quota-backend-bytes=\(2 * bytes) to the member's flags, or compact the history"
      )
    }
    try swap.checkAccess()
    let needs = others + [(directory.path, bytes), (logDirectory ?? directory.path, Self.logBytes)]
    for (path, _) in needs {
      let device: UInt64? = DirectorySwap.device(of: path)
      let needed: Int = needs.filter { DirectorySwap.device(of: $0.path) == device }
        .reduce(0) { $0 + $1.bytes }
      guard let free = DiskSpace.freeBytes(at: path), free < needed else { continue }
      throw MigrationError.file(
        path: path,
        reason: "its disk has \(free >> 20) MiB free, and the return needs \(needed >> 20 + 1) MiB"
      )
    }
  }
}
