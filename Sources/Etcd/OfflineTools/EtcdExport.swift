import Glibc
import MartletBase
import MartletCrypto
package import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

/// Writes the content of a Martlet store to a snapshot, as a running member sends it: etcd's database with a SHA-256
/// behind it, which `snapshot restore` of etcdctl 3.4 and later accepts.
package enum EtcdExport {
  package struct Summary: Sendable {
    package var revision: Int64
    package var revisionCount: Int
    package var leaseCount: Int
    package var userCount: Int
    package var roleCount: Int
    /// The size of the file in bytes.
    package var sizeBytes: Int
    /// For a data directory: its last log entry, and the names of the other voters, whose logs may be newer.
    package var logEnd: (term: UInt64, index: UInt64)?
    package var otherVoters: [String] = []
  }

  /// How many bytes of the database are made at a time.
  private static let pieceBytes = 1 << 20

  /// Writes the file. It has a temporary name until it is complete and durable.
  ///
  /// A data directory's whole log is included, so the member with the newest log yields every acknowledged write.
  /// With an `origin`, the file is for the return to etcd, and replaces an earlier one.
  /// Throws `MigrationError`, `FileError`, `StorageError`, `LogError` or `BoltError`. After an error no file is left behind.
  package static func run(
    _ store: OfflineStore,
    to path: String,
    origin: SnapshotOrigin? = nil,
    _ report: @escaping ProgressReport
  ) throws -> Summary {
    guard origin != nil || !Files.isTaken(path) else {
      throw MigrationError.exists("\(path) exists")
    }
    guard let directory = store.directory, let own = directory.identity,
      let metadata = store.summary.metadata, let log = try store.log.get()
    else {
      return try run(store.base, named: store.path, to: path, report)
    }
    let (term, index) = log.end
    var base: LMDBStorage = store.base
    if store.unappliedCount > 0 || origin != nil && index > metadata.applied.index {
      base = try copy(of: base, in: Files.parent(of: path))
      try base.replay(log, after: metadata, report)
    }
    if origin != nil {
      let alarms: AlarmTable? = try base.metadata(AlarmTable.metadataKey).map {
        try AlarmTable(decoding: $0)
      }
      if alarms?.contains(.init(own.memberID, .corrupt)) == true
        || StateFile.diverged.exists(in: directory.path)
      {
        throw MigrationError.file(
          path: directory.path,
          reason:
            "its data differs from that of the other members; return with --absent \(own.memberID)"
        )
      }
    }
    var summary: Summary = try run(base, named: store.path, to: path, origin: origin, report)
    summary.logEnd = (term.rawValue, index.rawValue)
    summary.otherVoters = Recovery.membership(through: index, from: metadata.members, log).table
      .voters
      .filter { $0.id != own.memberID }.map { $0.knownName.isEmpty ? "\($0.id)" : $0.knownName }
      .sorted()
    return summary
  }

  /// A writable copy, whose file has no name.
  private static func copy(of store: LMDBStorage, in parent: String) throws -> LMDBStorage {
    let scratch = try ScratchDirectory(in: parent, isEncrypted: false)
    defer { scratch.remove() }
    let path: String = scratch.newStorePath()
    try store.copyFile(to: path)
    return try LMDBStorage(path: path, options: .forReplay(key: store.encoding.key))
  }

  /// `name` stands for the store in errors.
  static func run(
    _ store: LMDBStorage,
    named name: String,
    to path: String,
    origin: SnapshotOrigin? = nil,
    _ report: @escaping ProgressReport
  ) throws -> Summary {
    let measuring = try ProgressPhase("measuring", totalBytes: store.bytesInUse, report)
    let database = try EtcdDatabase(of: store, path: name, origin: origin) {
      try measuring.note($0)
    }
    try measuring.end()
    let file = try AtomicFile(path, suffix: NewDirectory.stagingName(), isExclusive: true)
    defer { file.discard() }
    try write(database, to: file.temporary, report)
    try file.commit()
    return Summary(
      revision: database.revision,
      revisionCount: database.revisionCount,
      leaseCount: database.leaseCount,
      userCount: database.userCount,
      roleCount: database.roleCount,
      sizeBytes: database.sizeBytes + Digest.Algorithm.sha256.byteCount
    )
  }

  private static func write(
    _ database: EtcdDatabase,
    to file: OpenFile,
    _ report: @escaping ProgressReport
  ) throws {
    let progress = try ProgressPhase("exporting", totalBytes: database.sizeBytes, report)
    var digest = Digest(.sha256)
    var done = 0
    var written = Result<Void, any Error>.success(())
    while try database.next(
      pieceBytes,
      { piece in
        digest.add(piece)
        done += piece.count
        written = Result { try file.writeBehind(piece) }
      }
    ) {
      try written.get()
      try progress.note(done)
    }
    try file.write(digest.value)
  }
}

extension RestoredState {
  var end: (term: Term, index: LogIndex) {
    entries.last.map { ($0.term, $0.index) } ?? (snapshotTerm, snapshotIndex)
  }
}

extension OpenFile {
  /// Appends, and lets the disk work meanwhile, which shortens the final sync.
  func writeBehind(_ bytes: UnsafeRawBufferPointer) throws(FileError) {
    try write(bytes)
    let end: Int = try size()
    try FileError.check(.write, path) { () -> Int32 in
      errno = DiskCalls().beginWriting(descriptor, end - bytes.count..<end)
      return errno == 0 ? 0 : -1
    }
  }
}
