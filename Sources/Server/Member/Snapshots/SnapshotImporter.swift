import Glibc
package import Logging
package import MartletBase
import MartletEvents
package import MartletPeer
package import MartletRaft
package import MartletReplica
package import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Receives the snapshots that the leader sends, one at a time, and builds a store from each while it
/// arrives. Every record is checked, and Raft hears of a snapshot only when it is complete and verified.
package final class SnapshotImporter: Sendable {
  /// Hands a snapshot to the replica. Returns whether it is going to be installed.
  package typealias Offer =
    @Sendable (_ snapshot: ReceivedSnapshot, _ message: RaftMessage) async -> Bool

  let storage: LMDBStorage
  let directory: String
  let clusterID: ClusterID
  let logger: Logger
  /// Called with the time, in nanoseconds, that it took to make a snapshot durable.
  let synced: @Sendable (Int64) -> Void
  let offer: Offer
  /// Called when a snapshot does not fit on the disk.
  let lacksRoom: @Sendable () -> Void
  /// Returns once the member's own store has flushed what it has applied, or has failed to.
  let flush: @Sendable () async -> Void
  private let hasFreeMemory: @Sendable () -> Bool
  /// The system calls that bring the received stores to the disk.
  let disk: DiskCalls
  /// The work of the thread that builds the stores, because neither an event loop nor the cooperative pool
  /// may wait for disks.
  private let mailbox = Mailbox<@Sendable () -> Void>()
  private let thread: WorkerThread
  private let isBusy = Atomic<Bool>(false)

  /// The number of bytes that must stay free on the disk beside the snapshot.
  private static let freeBytesMin = 64 << 20

  package init(
    storage: LMDBStorage,
    directory: String,
    clusterID: ClusterID,
    logger: Logger,
    disk: DiskCalls = DiskCalls(),
    synced: @escaping @Sendable (Int64) -> Void = { _ in },
    lacksRoom: @escaping @Sendable () -> Void = {},
    flush: @escaping @Sendable () async -> Void = {},
    hasFreeMemory: @escaping @Sendable () -> Bool = { true },
    offer: @escaping Offer
  ) throws {
    self.storage = storage
    self.disk = disk
    self.directory = directory
    self.clusterID = clusterID
    self.logger = logger
    self.synced = synced
    self.lacksRoom = lacksRoom
    self.flush = flush
    self.hasFreeMemory = hasFreeMemory
    self.offer = offer
    let mailbox = mailbox
    thread = try WorkerThread(name: "martlet-intake") {
      while let work = mailbox.takeOne() { work() }
    }
  }

  /// Makes the receiver for the snapshot that `message` announces. Returns nil while another one is received,
  /// or when it does not fit on the disk. It is expected to need `storeBytes`, the size of the sender's store, or
  /// without that `bytesMax`, the size of the uncompressed records.
  package func makeReceiver(
    _ message: RaftMessage,
    bytesMax: UInt64,
    storeBytes: UInt64? = nil
  ) -> (any SnapshotReceiver)? {
    guard let metadata = message.snapshot, let bytes = Int(exactly: bytesMax), bytes > 0 else {
      return nil
    }
    let needed = storeBytes.map { Int(clamping: $0) } ?? bytes
    guard hasRoom(for: needed) else {
      lacksRoom()
      logger.error(
        "not enough disk space for the leader's snapshot",
        metadata: ["bytesMax": "\(needed)"]
      )
      return nil
    }
    guard !isBusy.exchange(true, ordering: .acquiringAndReleasing) else { return nil }
    logger.log(
      .receivesSnapshot,
      [
        "remote-snapshot-sender-id": "\(message.from)",
        "incoming-snapshot-index": .number(metadata.index),
      ]
    )
    return SnapshotImport(self, message, metadata, bytesMax: bytes)
  }

  private func hasRoom(for bytes: Int) -> Bool {
    var status = statvfs()
    guard statvfs(directory, &status) == 0 else { return true }
    let free = Int(clamping: status.f_bavail).multipliedReportingOverflow(by: Int(status.f_frsize))
    let needed = bytes.addingReportingOverflow(Self.freeBytesMin)
    return free.overflow || (!needed.overflow && free.partialValue >= needed.partialValue)
  }

  /// Whether the snapshot's key index may grow beside the member's own.
  fileprivate var hasMemory: Bool {
    // The installation of the previous snapshot may have freed the old index, and be about to read the new one.
    !storage.hasWaitingInstall && hasFreeMemory()
  }

  /// A full member has one reserve for its unflushed writes, the tombstones of a large deletion, or the buffers of a snapshot.
  /// This empties it, if the memory is short.
  fileprivate func freeReserve() async throws {
    guard try await onThread({ !self.hasMemory }) else { return }
    await flush()
    // The intake's thread uses another heap than those that have freed the memory.
    try await onThread { Heap.shrink() }
  }

  fileprivate func isDone() {
    isBusy.store(false, ordering: .releasing)
  }

  /// Runs `body` on the intake's thread. Throws what it throws, or `CancellationError` when the thread has
  /// stopped.
  func onThread<Result: Sendable>(
    _ body: @escaping @Sendable () throws -> Result
  ) async throws -> Result {
    try await withCheckedThrowingContinuation { continuation in
      let isPosted = mailbox.post {
        continuation.resume(with: Swift.Result { try body() })
      }
      if !isPosted { continuation.resume(throwing: CancellationError()) }
    }
  }

  /// Runs `body` on the intake's thread, without waiting for it.
  fileprivate func post(_ body: @escaping @Sendable () -> Void) {
    mailbox.post(body)
  }

  /// Ends the thread after the work that it has begun. What still waits is done on the caller's thread.
  package func stop() {
    mailbox.close()
    thread.join()
    // This work is still done, so that no caller waits for it in vain.
    var rest: [@Sendable () -> Void] = []
    mailbox.takeAll(into: &rest)
    for work in rest { work() }
  }
}

/// One snapshot while it is received.
private final class SnapshotImport: SnapshotReceiver, @unchecked Sendable {
  // The properties that change are set on the intake's thread only, and after its end by `SnapshotImporter.stop`.
  private let intake: SnapshotImporter
  private let message: RaftMessage
  private let metadata: LogMark
  private let bytesMax: Int
  private let path: String
  private let start = MonotonicTime.now
  private let activity: Activity
  private var file: LMDBStorage?
  private var builder: SnapshotBuilder?
  private var parser = RecordParser()
  private var receivedBytes = 0
  /// The size of the revisions so far, after decompression.
  private var contentBytes = 0
  private var digest = SnapshotDigest()
  private let hasBegun = Atomic<Bool>(false)
  private let hasEnded = Atomic<Bool>(false)

  /// How much larger than announced the content may be, in bytes. The file may have twice the size of the
  /// content, because the leader's pages may be fuller than the new ones.
  private static let fileSlackBytes = 8 << 20

  init(
    _ intake: SnapshotImporter,
    _ message: RaftMessage,
    _ metadata: LogMark,
    bytesMax: Int
  ) {
    self.intake = intake
    self.message = message
    self.metadata = metadata
    self.bytesMax = bytesMax
    activity = intake.storage.activities.begin(.receivedSnapshot)
    path = SnapshotFiles.newIncomingPath(in: intake.directory)
  }

  func receive(_ data: [UInt8]) async throws {
    do {
      if !hasBegun.exchange(true, ordering: .relaxed) { try await intake.freeReserve() }
      try await intake.onThread { try self.take(data) }
    } catch {
      refuse(error)
      throw error
    }
  }

  func finish(sha256: [UInt8]) async throws {
    do {
      let snapshot = try await intake.onThread { try self.complete(sha256) }
      let isTaken = await intake.offer(snapshot, message)
      log(isTaken: isTaken)
      if isTaken {
        end {}
      } else {
        abandon()
      }
    } catch {
      refuse(error)
      throw error
    }
  }

  /// Gives up a snapshot that cannot be used. The leader learns of it by the error and sends another one.
  private func refuse(_ error: any Error) {
    if case StorageError.diskFull = error { intake.lacksRoom() }
    if !(error is CancellationError) {
      intake.logger.error(
        "rejected the leader's snapshot",
        metadata: ["index": "\(metadata.index)", "cause": "\(error)"]
      )
    }
    abandon()
  }

  func abandon() {
    end {
      self.closeFile()
      self.intake.storage.abandonInstall()
      SnapshotFiles.remove(self.path)
    }
  }

  /// Runs `cleanUp` and then lets the next snapshot come. Only the first call has an effect.
  private func end(_ cleanUp: @escaping @Sendable () -> Void) {
    guard !hasEnded.exchange(true, ordering: .relaxed) else { return }
    activity.end()
    intake.post {
      cleanUp()
      self.intake.isDone()
    }
  }

  private func log(isTaken: Bool) {
    let fields: Logger.Metadata = [
      "remote-snapshot-sender-id": "\(message.from)",
      "incoming-snapshot-index": .number(metadata.index),
      "incoming-snapshot-size-bytes": .number(receivedBytes), "download-took": .took(since: start),
    ]
    if isTaken {
      intake.logger.log(.receivedSnapshot, fields)
    } else {
      intake.logger.info("discarded a snapshot that is no longer needed", metadata: fields)
    }
  }

  private func closeFile() {
    builder = nil
    file?.close()
    file = nil
  }

  /// Verifies a part and puts its records into the store.
  private func take(_ part: [UInt8]) throws {
    let builder = try self.builder ?? begin()
    try part.withUnsafeBytes { bytes in
      digest.add(bytes)
      guard let records = SnapshotPart.records(of: bytes) else {
        throw SnapshotImportError.damagedPart(at: receivedBytes)
      }
      try parser.parse(records) { record in
        if case .revision(_, let value, _) = record { contentBytes += value.bytes.count }
        guard contentBytes - Self.fileSlackBytes <= bytesMax else {
          throw SnapshotImportError.tooLarge
        }
        try builder.take(record)
      }
    }
    receivedBytes += part.count
    guard let file, file.bytesOnDisk / 2 - Self.fileSlackBytes <= bytesMax else {
      throw SnapshotImportError.tooLarge
    }
    activity.update(done: file.plainBytes, of: bytesMax)
  }

  private func begin() throws -> SnapshotBuilder {
    var options = LMDBStorage.Options(memory: intake.storage.memory)
    options.syncsCommits = false
    options.disk = intake.disk
    options.encoding = intake.storage.encoding
    let file = try LMDBStorage(path: path, options: options)
    let builder = SnapshotBuilder(
      into: file,
      at: path,
      announced: metadata,
      clusterID: intake.clusterID,
      hasMemory: { [intake] in intake.hasMemory }
    )
    self.file = file
    self.builder = builder
    return builder
  }

  /// Called after the last part. Verifies that everything arrived as it was sent and that it is a complete
  /// store, and makes that durable.
  private func complete(_ sha256: [UInt8]) throws -> ReceivedSnapshot {
    guard digest.value == sha256 else { throw SnapshotImportError.otherChecksum }
    try parser.finish()
    let snapshot = try (builder ?? begin()).finish()
    let start = MonotonicTime.now
    // The sync must come before the file is closed, because a failed write may not be reported
    // after the file is reopened.
    try file?.sync()
    intake.synced(Int64(clamping: MonotonicTime.now.nanoseconds(since: start)))
    closeFile()
    unlink(path + ".owner")
    try intake.storage.prepareInstall(from: path)
    return snapshot
  }
}

/// Why a snapshot was refused.
private enum SnapshotImportError: Error, CustomStringConvertible {
  case damagedPart(at: Int)
  case otherChecksum
  case tooLarge

  var description: String {
    switch self {
    case .damagedPart(let offset):
      "the snapshot's part at byte \(offset) was corrupted in transit"
    case .otherChecksum: "the snapshot's SHA-256 is wrong: parts are missing or out of order"
    case .tooLarge: "the snapshot is larger than announced"
    }
  }
}
