import Glibc
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletMember
import MartletObjectStore
import MartletReplica
import MartletStorage
import MartletThreads
import Synchronization

/// Uploads the store as a base snapshot. Thread-safe.
///
/// The store's file grows while a snapshot is read from it, and the store cancels a snapshot that costs too much space.
/// The next one is urgent: it has a larger allowance and the normal priority, and goes through a local file, so that it
/// does not depend on the target's speed.
final class BaseWriter: Sendable {
  enum Failure: Error, CustomStringConvertible {
    case cancelled
    case noPosition

    var description: String {
      switch self {
      case .cancelled: "the store has cancelled a base snapshot, because it needed the space"
      case .noPosition: "the store has no applied index"
      }
    }
  }

  private static let blockBytes = 1 << 20
  /// Gives the thread a tenth of the weight of the others, so that it still advances on a saturated machine.
  private static let niceness: Int32 = 10
  /// The disk space that must remain free after a local copy is written.
  private static let spareBytesMin = 256 << 20

  private let member: LocalMember
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let storage: LMDBStorage
  private let directory: String
  private let state = Mutex<(export: LMDBExport?, isStopped: Bool)>((nil, false))
  private let fence: Mutex<UploadFence>

  /// `directory` is that of the store's file.
  init(
    member: LocalMember,
    target: BackupTarget,
    progress: ArchiveProgress,
    storage: LMDBStorage,
    directory: String,
    fence: UploadFence
  ) {
    self.fence = Mutex(fence)
    self.member = member
    self.target = target
    self.progress = progress
    self.storage = storage
    self.directory = directory
  }

  /// Whether a base snapshot of the current state would get a new name, and an index above `floor`. If not, this proposes
  /// an entry after which it does.
  func prepare(for stream: ArchiveProgress.Stream, above floor: LogIndex) throws -> Bool {
    let position = try member.call(.position())
    let verdict = fence.withLock { fence in
      fence.exclude(through: floor)
      return fence.verdict(on: position, term: stream.term)
    }
    if verdict == .tooEarly { member.proposeMarker(in: stream.history) }
    return verdict == .permitted
  }

  /// Uploads everything that is applied, and blocks until that is done.
  func write(
    for stream: ArchiveProgress.Stream,
    isUrgent: Bool
  ) throws -> (BackupObject, StreamPosition) {
    let results = Mailbox<Result<(BackupObject, StreamPosition), any Error>>()
    // An unprivileged thread cannot raise its priority again, so each snapshot gets a new one.
    WorkerThread(name: "martlet-base") { [self] in
      if !isUrgent { _ = nice(Self.niceness) }
      results.post(Result { try export(to: stream.history, term: stream.term, isUrgent: isUrgent) })
    }.join()
    guard let result = results.takeOne() else { throw ReplicaUnavailable() }
    do {
      return try result.get()
    } catch StorageError.cancelled {
      throw Failure.cancelled
    }
  }

  /// Ends the use of the store, also when the thread is blocked by the target.
  func stop() {
    let export = state.withLock { state in
      state.isStopped = true
      return state.export.take()
    }
    export?.end()
  }

  private func export(
    to history: HistoryID,
    term: Term,
    isUrgent: Bool
  ) throws -> (BackupObject, StreamPosition) {
    // Before the flush, so that the snapshot contains every segment with an earlier key.
    let key = progress.current.keys.first
    try member.flush()
    let store = isUrgent ? spoolingStore() : target.store
    let export = try state.withLock { state in
      guard !state.isStopped else { throw ReplicaUnavailable() }
      let export = try LMDBExport(of: storage, for: isUrgent ? .member : .backup)
      state.export = export
      return export
    }
    defer { state.withLock { $0.export.take() }?.end() }
    guard let end = try StreamPosition(metadata: { try export.metadata($0) }) else {
      throw Failure.noPosition
    }
    try fence.withLock { fence in
      guard fence.verdict(on: end, term: term) == .permitted else { throw ReplicaUnavailable() }
      fence.exclude(through: end.index)
    }
    let description = ObjectDescription(
      start: nil,
      end: end,
      level: try requireFit(for: history),
      clusterID: member.clusterID,
      storeBytes: storage.bytesInUse
    )
    let writer = try ObjectWriter(description, of: history, key: key, in: store)
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.blockBytes, alignment: 8)
    defer { buffer.deallocate() }
    while case let count = try export.next(into: buffer), count > 0 {
      try writer.append(records: UnsafeRawBufferPointer(rebasing: buffer.prefix(count)))
    }
    export.end()
    _ = try requireFit(for: history)
    return (try writer.finish(), end)
  }

  /// Throws if the member's data has become suspect, or belongs to a new history. Returns the feature level.
  private func requireFit(for history: HistoryID) throws -> FeatureLevel {
    let view = try member.call(.uploadView())
    guard view.isEnabled, view.history == history else { throw ReplicaUnavailable() }
    return view.level
  }

  private func spoolingStore() -> any ObjectStore {
    let free = DiskSpace.freeBytes(at: directory) ?? 0
    guard free > 2 * storage.bytesInUse + Self.spareBytesMin else { return target.store }
    return SpoolingStore(destination: target.store, path: "\(directory)/backup.spool")
  }
}
