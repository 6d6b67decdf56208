import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletFiles
import MartletMVCC
import MartletMember
import MartletReplica
import MartletStorage
import MartletThreads
import Synchronization

/// Rebuilds the store from the backup in a temporary file, within the memory and disk space that
/// the member can spare, and compares it with the member's own. Thread-safe.
final class StoreRebuilder: Sendable {
  private struct Obstacle: Error, CustomStringConvertible {
    let description: String
  }

  private static let directoryPrefix = "verification-"
  private static let cacheBytes = 2 << 20

  private let member: LocalMember
  private let store: Store
  private let readers: ReaderPool
  /// The parent of the temporary directory.
  private let parent: String
  private let isStopped = Atomic<Bool>(false)

  init(member: LocalMember, store: Store, readers: ReaderPool, parent: String) {
    self.member = member
    self.store = store
    self.readers = readers
    self.parent = parent
  }

  /// Returns nil after a success, and otherwise why this member cannot rebuild the store. `pace` is called often, and
  /// returns whether time has passed. Throws the errors of `PointCheck` that concern the backup, and those of `pace`.
  func rebuild(
    _ check: PointCheck,
    at position: StreamPosition,
    pace: () throws -> Bool
  ) throws -> String? {
    let budget = RebuildBudget(storeBytes: store.bytesInUse, keyCount: store.statistics.keys)
    do {
      try require(budget, hasBegun: false)
      let content = try ownContent(at: position)
      let directory = try Files.createTemporaryDirectory(
        prefix: "\(parent)/\(Self.directoryPrefix)"
      )
      defer { Files.removeTree(directory) }
      try check.rebuild(in: try Self.makeFile(in: directory), content: content) { _, _, _ in
        if try pace() { try require(budget, hasBegun: true) }
      }
      return nil
    } catch let obstacle as Obstacle {
      return obstacle.description
    } catch let error where error is FileError || error is StorageError || error is StoreError {
      return "the temporary store has failed: \(error)"
    }
  }

  /// Removes temporary stores, also those that a crash has left.
  func removeFiles() {
    for name in (try? Files.list(parent)) ?? [] where name.hasPrefix(Self.directoryPrefix) {
      Files.removeTree("\(parent)/\(name)")
    }
  }

  /// Ends the use of the member's store and directory.
  func stop() {
    isStopped.store(true, ordering: .relaxed)
    removeFiles()
  }

  private func require(_ budget: RebuildBudget, hasBegun: Bool) throws(Obstacle) {
    let obstacle = budget.obstacle(
      freeDiskBytes: DiskSpace.freeBytes(at: parent),
      freeMemoryBytes: FreeMemory.bytes,
      hasBegun: hasBegun
    )
    if let obstacle { throw Obstacle(description: obstacle) }
  }

  /// The key exists only in memory, so a file that is left behind reveals nothing.
  private static func makeFile(in directory: String) throws(StorageError) -> LMDBStorage {
    var options = LMDBStorage.Options()
    options.encoding = StoreEncoding(isChecked: true, key: .random())
    options.syncsCommits = false
    options.cacheBytes = cacheBytes
    return try LMDBStorage(path: "\(directory)/store.mdb", options: options)
  }

  /// The hash of the member's keys and values at `position`; nil if a compaction has overtaken it.
  private func ownContent(at position: StreamPosition) throws -> PointCheck.Content? {
    if let hash = try ownHash(at: position.revision) {
      return PointCheck.Content(hash, requestedAt: position.revision)
    }
    // A revision that is compacted can be hashed only as the current one.
    let current = Revision(0)
    guard member.status.current.applied == position.index, let hash = try ownHash(at: current),
      try member.call(.position()).index == position.index
    else { return nil }
    return PointCheck.Content(hash, requestedAt: current)
  }

  /// Runs on the reader pool, for which a stopping member waits before it closes the store.
  private func ownHash(at revision: Revision) throws(ReplicaUnavailable) -> RevisionHash? {
    let results = Mailbox<RevisionHash?>()
    readers.submit { [self] reader in
      results.post(
        try? store.hashKV(revision: revision, reader: reader) { isStopped.load(ordering: .relaxed) }
      )
    }
    // A pool that stops drops the job.
    var taken: [RevisionHash?] = []
    while taken.isEmpty {
      guard !isStopped.load(ordering: .relaxed) else { throw ReplicaUnavailable() }
      results.takeAll(into: &taken, until: .after(SegmentUploader.stepInterval))
    }
    return taken[0]
  }
}
