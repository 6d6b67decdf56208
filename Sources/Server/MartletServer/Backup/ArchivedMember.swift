import Glibc
import Logging
import MartletArchiver
import MartletBackupFormat
import MartletBase
import MartletConfiguration
import MartletCrypto
import MartletEnrollment
import MartletFiles
import MartletInternalProto
import MartletMVCC
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletObjectStore
import MartletPeer
import MartletProto
import MartletReplica
import MartletServices
import MartletStorage
import MartletThreads

/// A running member, as its `Archiver` uses it.
struct ArchivedMember: ArchiveHost {
  /// The disk space that must remain free after a local copy of an object is written.
  private static let spareBytesMin: Int = 256 << 20

  private let member: LocalMember
  private let directory: DataDirectory
  private let storage: LMDBStorage
  private let rebuilder: StoreRebuilder
  private let usesInstanceRole: Bool
  let place: Martletpb.BackupWriter

  init(_ context: MemberContext, _ own: ResolvedConfiguration) {
    usesInstanceRole = own.source.backupUsesInstanceRole
    place = Self.place(of: context.local, in: context.files.directory, own)
    member = context.local
    directory = context.files.directory
    storage = context.files.base
    rebuilder = StoreRebuilder(
      store: context.store,
      readers: context.readers,
      activities: context.files.base.activities,
      memory: context.memory,
      parent: Files.parent(of: context.files.directory.databasePath)
    )
  }

  /// A new lineage means other directories at other addresses, so it stands for both the site and the inode.
  var sharedPlace: Martletpb.BackupWriter? {
    let lineage: UInt64 = member.peers.configuration.incarnations.table.presumedLineage
    return Martletpb.BackupWriter(site: "lineage \(lineage)", inode: lineage)
  }

  private static func place(
    of member: LocalMember,
    in directory: DataDirectory,
    _ own: ResolvedConfiguration
  ) -> Martletpb.BackupWriter {
    let resolved: UnsafeMutablePointer<CChar>? = realpath(directory.path, nil)
    defer { free(resolved) }
    let path: String = resolved.map { String(cString: $0) } ?? directory.path
    // Unlike the flag, this is also known after a restart without `--initial-advertise-peer-urls`.
    let urls: [ServerURL] = member.peers.configuration.incarnations.table.own?.urls ?? []
    let hosts: [String] = Set((urls.isEmpty ? own.advertisePeerURLs : urls).map(\.host)).sorted()
    return Martletpb.BackupWriter(
      memberID: member.memberID.rawValue,
      site: ([LocalMachine.name] + hosts + [path]).joined(separator: " "),
      inode: inode(of: path)
    )
  }

  /// The data directory itself may be the root of a volume, which has the same inode number on all volumes.
  private static func inode(of path: String) -> UInt64 {
    var status = stat()
    stat("\(path)/member", &status)
    return UInt64(status.st_ino)
  }

  func seesDirectory(of writer: Martletpb.BackupWriter) -> Bool {
    Self.inode(of: writer.path) == writer.inode
  }

  func openTarget(at url: String) throws -> any ObjectStore {
    try ObjectStoreURL(url).open(allowsInstanceRole: usesInstanceRole) {
      getenv($0).map { String(cString: $0) }
    }
  }

  var logger: Logger { member.logger }
  var memory: MemoryPlan { storage.memory }
  var clusterID: ClusterID { member.clusterID }
  var isStopping: Bool { member.isStopping }

  var status: ArchiveHostStatus {
    ArchiveHostStatus(
      replica: member.status.current,
      leaderSince: member.status.leaderSince,
      settingsVersion: member.status.settings.version,
      backupRecord: member.status.backupRecord,
      hasPeers: !member.others.isEmpty,
      isCorrupt: member.status.isCorrupt
    )
  }

  // MARK: The replica and its peers

  func call<Response>(_ call: ReplicaCall<Response>) throws(ReplicaUnavailable) -> Response {
    guard let response = member.replica.callAndWait(call) else { throw ReplicaUnavailable() }
    return response
  }

  func catchUp() throws(ReplicaUnavailable) {
    guard
      member.status.readsAreLocal
        || member.replica.askAndWait(ifStopped: false, { .whenUpToDate($0) })
    else { throw ReplicaUnavailable() }
  }

  func propose(_ operation: ReplicatedOperation, _ request: some Message) {
    member.proposeOwn(operation, request)
  }

  func ask(
    _ peer: MemberID,
    _ request: Martletpb.AppliedEntriesRequest
  ) -> Martletpb.AppliedEntriesResponse? {
    let responses = Mailbox<Martletpb.AppliedEntriesResponse?>()
    Task { [member] in responses.post(await member.ask(peer, request)) }
    return responses.takeOne() ?? nil
  }

  // MARK: The store

  func flush() throws {
    let result: Result<Void, FlushError> = member.replica.askAndWait(ifStopped: .failure(.stopped))
    { .flushAll($0) }
    switch result {
    case .success: break
    case .failure(.storage(let error)): throw error
    case .failure(.stopped): throw ReplicaUnavailable()
    }
  }

  func export(for purpose: ExportPurpose) throws(StorageError) -> any StoreExport {
    try LMDBExport(of: storage, for: purpose, as: .baseSnapshot)
  }

  var storeBytes: Int { storage.bytesInUse }

  func hashKV(at revision: Revision) throws(ReplicaUnavailable) -> RevisionHash? {
    try rebuilder.hashKV(at: revision)
  }

  // MARK: The disk

  var freeLogBytes: Int? { DiskSpace.freeBytes(at: directory.logPath) }

  func spool(to destination: any ObjectStore) -> (any ObjectStore)? {
    let free: Int = DiskSpace.freeBytes(at: directory.databasePath) ?? 0
    guard free > 2 * storeBytes + Self.spareBytesMin else { return nil }
    return SpoolingStore(destination: destination, path: "\(directory.databasePath)/backup.spool")
  }

  func isRotated(from key: SecretKey) -> Bool { directory.isRotated(from: key) }

  func rebuild(
    _ check: PointCheck,
    content: () throws -> PointCheck.Content?,
    pace: () throws -> Bool
  ) throws -> String? {
    try rebuilder.rebuild(check, content: content, pace: pace)
  }

  func removeTemporaryStores() { rebuilder.removeFiles() }
  func stop() { rebuilder.stop() }
}
