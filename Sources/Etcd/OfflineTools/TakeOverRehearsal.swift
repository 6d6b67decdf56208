import MartletBase
package import MartletEtcdFiles
import MartletLease
import MartletMVCC
import MartletMembership
import MartletReplica
import MartletStorage

/// The result of converting a snapshot of etcd in a temporary directory, and opening it as a member would.
package struct TakeOverRehearsal {
  package let revision: Int64
  package let memberCount: Int
  package let duration: Duration
  /// The most space that the member's own files take.
  package let spaceBytes: Int

  /// The log's first segments, and the space that a member reserves for a full disk.
  private static let fixedBytes: Int = 128 << 20

  /// Throws like `SnapshotRestore`.
  package init(
    of source: SnapshotSource,
    in parent: String,
    isEncrypted: Bool,
    _ report: @escaping ProgressReport
  ) throws {
    let scratch = try ScratchDirectory(in: parent, isEncrypted: isEncrypted)
    defer { scratch.remove() }
    let start: ContinuousClock.Instant = .now
    // A take-over also reads etcd's files once for their checksums.
    try source.verify(skips: source.digest == nil, report)
    (revision, memberCount, spaceBytes) = try MigrationError.readingBolt(at: source.path) {
      try scratch.explainingFullDisk { try Self.convert(source, in: scratch, report) }
    }
    duration = .now - start
  }

  private static func convert(
    _ source: SnapshotSource,
    in scratch: ScratchDirectory,
    _ report: @escaping ProgressReport
  ) throws -> (revision: Int64, memberCount: Int, spaceBytes: Int) {
    let file = try source.openBolt()
    let content = try EtcdContent(reading: file, path: source.path)
    try content.names.requireNoCollision()
    var options: LMDBStorage.Options = EtcdTakeOver.options(
      key: scratch.key,
      memory: MemoryPlan(.read())
    )
    let base = try LMDBStorage(path: scratch.newStorePath(), options: options)
    _ = try EtcdLoading(content, in: file, path: source.path).run(
      into: base,
      members: MemberTable(of: content.members),
      report
    )
    try base.sync()
    base.close()
    options.checksPagesDuringScan = true
    options.mayStartFromIndex = true
    let opened = try LMDBStorage(path: base.path, options: options)
    defer { opened.close() }
    let storage = TieredStorage(over: opened)
    let leases = LeaseRegistry()
    try leases.restore(from: storage)
    let revision: Revision = try Store(storage: storage, leases: leases).currentRevision
    return (revision.rawValue, content.members.count, opened.bytesOnDisk + fixedBytes)
  }
}
