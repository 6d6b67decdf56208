import MartletArchiver
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletFiles
import MartletMVCC
import MartletMember
import MartletMemberFiles
import MartletReplica
import MartletStorage
import MartletThreads
import Synchronization

/// Rebuilds the store from the backup in a temporary file, within the memory and disk space that
/// the member can spare, and hashes the member's own for the comparison. Thread-safe.
final class StoreRebuilder: Sendable {
  private struct Obstacle: Error, CustomStringConvertible {
    let description: String
  }

  private static let directoryPrefix = "verification-"
  private static let cacheBytes = 2 << 20
  private static let stopCheckInterval: Duration = .milliseconds(100)

  private let store: Store
  private let readers: ReaderPool
  private let activities: Activities
  private let memory: MemoryGauge
  /// The parent of the temporary directory.
  private let parent: String
  private let isStopped = Atomic<Bool>(false)

  init(
    store: Store,
    readers: ReaderPool,
    activities: Activities,
    memory: MemoryGauge,
    parent: String
  ) {
    self.store = store
    self.readers = readers
    self.activities = activities
    self.memory = memory
    self.parent = parent
  }

  /// See `ArchiveHost.rebuild`.
  func rebuild(
    _ check: PointCheck,
    content: () throws -> PointCheck.Content?,
    pace: () throws -> Bool
  ) throws -> String? {
    let budget = RebuildBudget(storeBytes: store.bytesInUse, keyCount: store.statistics.keys)
    let activity = activities.begin(.backupVerification)
    let expectedBytes = store.bytesInUse - store.indexBytes
    defer { activity.end() }
    do {
      try require(budget, hasBegun: false)
      let content = try content()
      let directory = try Files.createTemporaryDirectory(
        prefix: "\(parent)/\(Self.directoryPrefix)"
      )
      defer {
        Files.removeTree(directory)
        store.noteFreed(bytes: store.statistics.keys * Store.indexBytesPerKey)
      }
      let file = try makeFile(in: directory)
      try check.rebuild(in: file, content: content) { _, _, _ in
        activity.update(done: file.bytesInUse, of: expectedBytes)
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
      freeMemoryBytes: memory.freeBytes,
      hasBegun: hasBegun
    )
    if let obstacle { throw Obstacle(description: obstacle) }
  }

  /// The key exists only in memory, so a file that is left behind reveals nothing.
  private func makeFile(in directory: String) throws(StorageError) -> LMDBStorage {
    var options = LMDBStorage.Options(memory: memory.plan)
    options.encoding = StoreEncoding(key: .random())
    options.syncsCommits = false
    options.cacheBytes = Self.cacheBytes
    return try LMDBStorage(path: "\(directory)/store.mdb", options: options)
  }

  /// Runs on the reader pool, for which a stopping member waits before it closes the store.
  func hashKV(at revision: Revision) throws(ReplicaUnavailable) -> RevisionHash? {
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
      results.takeAll(into: &taken, until: .after(Self.stopCheckInterval))
    }
    return taken[0]
  }
}
