import CoreMetrics
import Logging
import MartletBase
import MartletMemberFiles
import MartletPeer
import MartletRaft
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Sends snapshots to other members and receives those of the leader. Thread-safe.
final class SnapshotExchange: Sendable {
  private let mailbox: Mailbox<ReplicaThread.Input>
  private let importer: SnapshotImporter
  private let sender = Mutex<SnapshotSender?>(nil)
  private let logger: Logger

  /// Also removes files of snapshots that an earlier run of the member left in the store's directory.
  init(
    _ files: MemberFiles,
    _ mailbox: Mailbox<ReplicaThread.Input>,
    _ memory: MemoryGauge,
    _ metrics: MemberMetrics,
    logger: Logger,
    lacksRoom: @escaping @Sendable () -> Void
  ) throws {
    SnapshotFiles.removeLeftovers(in: files.directory.databasePath)
    self.mailbox = mailbox
    self.logger = logger
    importer = try SnapshotImporter(
      storage: files.base,
      directory: files.directory.databasePath,
      clusterID: files.identity.clusterID,
      logger: logger,
      synced: { metrics.snapshotFileSyncs.recordNanoseconds($0) },
      lacksRoom: lacksRoom,
      flush: { _ = await mailbox.ask(ifStopped: .failure(.stopped)) { .flushAll($0) } },
      hasFreeMemory: { memory.allowsSecondIndex },
      offer: { snapshot, message in
        await mailbox.ask(ifStopped: false) { .snapshot(snapshot, message, $0) }
      }
    )
  }

  /// Begins to send the snapshots that Raft wants, through `peers`.
  func start(_ files: MemberFiles, _ peers: PeerTransport) {
    let mailbox = mailbox
    let sender = SnapshotSender(
      storage: files.base,
      logger: logger,
      flush: {
        // A failed flush does not matter, because what was flushed before is a valid snapshot as well.
        _ = await mailbox.ask(ifStopped: .failure(.stopped)) { .flushAll($0) }
      },
      transmit: { message, snapshot in
        try await peers.sendSnapshot(
          message,
          bytesMax: UInt64(snapshot.bytesMax),
          storeBytes: UInt64(snapshot.storeBytes),
          next: { try snapshot.next(bytesMax: $0) },
          sha256: { snapshot.sha256 }
        )
      },
      report: { mailbox.post(.snapshotSent($0, isDelivered: $1)) }
    )
    self.sender.withLock { $0 = sender }
  }

  /// Sends a snapshot to the member that Raft's message names. Returns at once. Any thread.
  func requestSnapshot(_ message: RaftMessage) {
    guard let sender = sender.withLock({ $0 }) else {
      mailbox.post(.snapshotSent(message.to, isDelivered: false))
      return
    }
    sender.requestSnapshot(message)
  }

  /// Makes the receiver for a snapshot that a peer begins to send; nil when it cannot be taken.
  func makeReceiver(
    _ message: RaftMessage,
    _ bytesMax: UInt64,
    _ storeBytes: UInt64?
  ) -> (any SnapshotReceiver)? {
    importer.makeReceiver(message, bytesMax: bytesMax, storeBytes: storeBytes)
  }

  /// Cancels the snapshot that is being sent.
  func stopSending() async {
    await sender.withLock { $0.take() }?.stop()
  }

  /// Stops the thread that receives snapshots. Call it once no peer can send any more.
  func stopReceiving() {
    importer.stop()
  }
}
