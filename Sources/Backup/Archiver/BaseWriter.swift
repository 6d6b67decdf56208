import MartletBackupFormat
import MartletBase
import MartletCrypto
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

  private let member: any ArchiveHost
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let state = Mutex<(export: (any StoreExport)?, isStopped: Bool)>((nil, false))
  private let fence: Mutex<UploadFence>

  init(
    member: any ArchiveHost,
    target: BackupTarget,
    progress: ArchiveProgress,
    fence: UploadFence
  ) {
    self.fence = Mutex(fence)
    self.member = member
    self.target = target
    self.progress = progress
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
    keys: KeyChain,
    isUrgent: Bool
  ) throws -> (BackupObject, StreamPosition) {
    let results = Mailbox<Result<(BackupObject, StreamPosition), any Error>>()
    // Each snapshot gets a new thread, with its own priority.
    try WorkerThread(name: "martlet-base") { [self] in
      if !isUrgent { WorkerThread.lowerPriority() }
      results.post(
        Result { try export(to: stream.history, term: stream.term, keys: keys, isUrgent: isUrgent) }
      )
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
    keys: KeyChain,
    isUrgent: Bool
  ) throws -> (BackupObject, StreamPosition) {
    // Before the flush, so that the snapshot contains every segment with an earlier key.
    let key = progress.current.keys.first
    try member.flush()
    let store = (isUrgent ? member.spool(to: target.store) : nil) ?? target.store
    let export = try state.withLock { state in
      guard !state.isStopped else { throw ReplicaUnavailable() }
      let export = try member.export(for: isUrgent ? .member : .backup)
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
    var description = ObjectDescription(
      start: nil,
      end: end,
      level: try requireFit(for: history),
      clusterID: member.clusterID,
      storeBytes: member.storeBytes
    )
    description.formerKeys = key.map { keys.formerKeys(of: $0).map(\.bytes) } ?? []
    let writer = try ObjectWriter(description, of: history, key: key, in: store)
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.blockBytes, alignment: 8)
    defer { buffer.deallocate() }
    while case let count = try export.next(into: buffer), count > 0 {
      try writer.append(records: UnsafeRawBufferPointer(rebasing: buffer.prefix(count)))
    }
    export.end()
    while awaitsSegments(through: end.index) {
      WorkerThread.sleep(for: SegmentUploader.stepInterval)
    }
    _ = try requireFit(for: history)
    return (try writer.finish(), end)
  }

  /// Whether the segments up to `index` are about to be uploaded. A base snapshot that appeared before them would
  /// show the readers of an intact backup a gap.
  private func awaitsSegments(through index: LogIndex) -> Bool {
    let current = progress.current
    guard let stream = current.stream, stream.coverage != .needsBase else { return false }
    return stream.end.index < index && !current.isFailing(.segments)
      && !state.withLock { $0.isStopped }
  }

  /// Throws if the member's data has become suspect, or belongs to a new history. Returns the feature level.
  private func requireFit(for history: HistoryID) throws -> FeatureLevel {
    let view = try member.call(.uploadView())
    guard view.isEnabled, view.history == history else { throw ReplicaUnavailable() }
    return view.level
  }
}
