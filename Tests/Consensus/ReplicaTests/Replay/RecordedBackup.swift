import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletFiles
import MartletMVCC
import MartletMembership
import MartletObjectStore
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import Testing

/// A member whose log and store a test writes to a backup in a temporary directory.
final class RecordedBackup {
  let member: DirectMember
  let directory: String
  let objects: any ObjectStore
  private let history: HistoryID
  var key: SecretKey?
  private(set) var entries: [Entry] = []
  /// The end of the last segment.
  private var uploaded: StreamPosition
  private var fileCount = 0

  init(key: SecretKey? = nil) throws {
    self.key = key
    history = try #require(HistoryID(7))
    directory = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-replay-")
    objects = try ObjectStoreURL("file://\(directory)").open { _ in nil }
    member = try DirectMember()
    member.machine.now = 1_000_000_000
    member.machine.wallClock = Timestamp(milliseconds: 1000)
    member.lead()
    uploaded = member.machine.position
    member.machine.willApply = { [unowned self] in entries.append($0) }
  }

  deinit { Files.removeTree(directory) }

  var position: StreamPosition { member.machine.position }

  /// Applies a request `milliseconds` after the previous one.
  func call(
    _ operation: ReplicatedOperation,
    _ request: some Message,
    after milliseconds: Int64 = 10
  ) {
    let clock = member.machine.wallClock
    member.machine.wallClock = Timestamp(milliseconds: clock.milliseconds + milliseconds)
    member.propose(operation, request.encoded(), RequestHandle(loop: 0, call: 1))
    run()
  }

  func put(_ key: String, bytes: Int = 3, lease: Int64 = 0, after milliseconds: Int64 = 10) {
    let value = [UInt8](repeating: UInt8(truncatingIfNeeded: entries.count), count: bytes)
    let request = Etcdserverpb.PutRequest(key: Array(key.utf8), value: value, lease: lease)
    call(.put, request, after: milliseconds)
  }

  func run() {
    for output in member.run() { finish(output.flush) }
  }

  private func finish(_ flush: ReplicaOutput.Flush?) {
    guard let flush else { return }
    #expect(throws: Never.self) { try flush.job.run() }
    member.store.finish(flush.job)
    member.machine.flushed(to: flush.mark)
  }

  /// Uploads the entries after `start`, by default those since the last segment. `alter` falsifies the description.
  @discardableResult
  func segment(
    after start: StreamPosition? = nil,
    alter: (inout ObjectDescription) -> Void = { _ in }
  ) throws -> BackupObject {
    let start = start ?? uploaded
    var description = description(start: start)
    alter(&description)
    let writer = try ObjectWriter(description, of: history, key: key, in: objects)
    try writer.append(entries: entries.filter { $0.index > start.index })
    uploaded = position
    return try writer.finish()
  }

  /// `alter` changes the copy of the store that is uploaded.
  @discardableResult
  func base(alter: (LMDBStorage) throws -> Void = { _ in }) throws -> BackupObject {
    finish(member.machine.seal())
    let file = try makeFile()
    let mark = LogMark(
      index: position.index,
      term: position.term,
      confState: member.machine.confState
    )
    let clusterID = member.machine.members.clusterID
    _ = try SnapshotBuilder(into: file, at: file.path, announced: mark, clusterID: clusterID)
      .copy(of: member.base)
    try alter(file)
    let export = try LMDBExport(of: file)
    defer { export.end() }
    let writer = try ObjectWriter(description(start: nil), of: history, key: key, in: objects)
    var buffer = [UInt8](repeating: 0, count: 1000)
    while case let count = try buffer.withUnsafeMutableBytes({ try export.next(into: $0) }),
      count > 0
    {
      try buffer[..<count].withUnsafeBytes { try writer.append(records: $0) }
    }
    return try writer.finish()
  }

  private func description(start: StreamPosition?) -> ObjectDescription {
    let clusterID = member.machine.members.clusterID
    return ObjectDescription(
      start: start,
      end: position,
      level: .supported,
      clusterID: clusterID
    )
  }

  func makeFile() throws -> LMDBStorage {
    fileCount += 1
    var options = LMDBStorage.Options()
    options.syncsCommits = false
    options.mapBytes = 1 << 30
    return try LMDBStorage(path: "\(directory)/store-\(fileCount).mdb", options: options)
  }

  func source(keys: [SecretKey]? = nil) throws -> BackupSource {
    let location = try BackupLocation("file://\(directory)")
    return BackupSource(
      location,
      in: objects,
      keys: keys ?? key.map { [$0] } ?? [],
      memory: .unlimited
    )
  }

  func restore(
    _ limit: ReplayLimit? = nil,
    keys: [SecretKey]? = nil
  ) throws -> BackupReplay<LMDBStorage> {
    try PointRestore(from: source(keys: keys), until: limit).run(makeFile: makeFile) { _, _, _ in }
  }

  func check() throws -> HistoryCheck {
    try HistoryCheck(source().catalogs()[0], in: source(), makeFile: makeFile) { _, _, _ in }
  }

  func rewrite(_ object: BackupObject, _ change: (inout [UInt8]) -> Void) throws {
    let path = "\(directory)/\(object.name)"
    var bytes = try #require(try Files.read(path, bytesMax: 1 << 30))
    change(&bytes)
    try AtomicFile.replace(path, with: bytes)
  }
}
