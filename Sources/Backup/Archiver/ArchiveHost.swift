package import Logging
package import MartletBackupFormat
package import MartletBase
package import MartletCrypto
package import MartletInternalProto
package import MartletMVCC
package import MartletObjectStore
package import MartletProto
package import MartletReplica
package import MartletStorage
package import MartletThreads

/// The member that an `Archiver` backs up: a server's, or the simulator's. All of the archiver's threads call it, and the
/// methods may block.
package protocol ArchiveHost: Sendable {
  var logger: Logger { get }
  var clusterID: ClusterID { get }
  var isStopping: Bool { get }
  var status: ArchiveHostStatus { get }
  var memory: MemoryPlan { get }
  /// The member and its place; see `WriterStanding`.
  var place: Martletpb.BackupWriter { get }
  /// The place of a cluster with several voters.
  var sharedPlace: Martletpb.BackupWriter? { get }

  /// Whether the data directory of a former writer still exists on this machine.
  func seesDirectory(of writer: Martletpb.BackupWriter) -> Bool
  /// The store at a URL that the cluster has used before.
  func openTarget(at url: String) throws -> any ObjectStore

  // MARK: The replica and its peers

  func call<Response>(_ call: ReplicaCall<Response>) throws(ReplicaUnavailable) -> Response
  /// Returns when this member has applied everything that was committed before the call.
  func catchUp() throws(ReplicaUnavailable)
  /// The proposal has no response, and may be lost.
  func propose(_ operation: ReplicatedOperation, _ request: some Message)
  /// Nil if the call fails.
  func ask(
    _ peer: MemberID,
    _ request: Martletpb.AppliedEntriesRequest
  ) -> Martletpb.AppliedEntriesResponse?

  // MARK: The store

  /// Returns when the store's file has everything that was applied before the call. Throws `ReplicaUnavailable` or `StorageError`.
  func flush() throws
  /// Begins to read the store's file. Does not block.
  func export(for purpose: ExportPurpose) throws(StorageError) -> any StoreExport
  var storeBytes: Int { get }
  /// Nil if the revision is compacted, or cannot be read. 0 is the current one.
  func hashKV(at revision: Revision) throws(ReplicaUnavailable) -> RevisionHash?

  // MARK: The disk

  /// Nil if it is unknown.
  var freeLogBytes: Int? { get }
  /// A store that takes an object at the speed of the local disk, and then sends it to `destination`; nil for lack of space.
  func spool(to destination: any ObjectStore) -> (any ObjectStore)?
  /// Whether the data directory has had `key`, and has another one now.
  func isRotated(from key: SecretKey) -> Bool

  /// Runs `check.rebuild` in a temporary store. Returns nil after a success, and otherwise why this member cannot do it.
  /// `pace` is called often, and returns whether time has passed. Throws the errors of `PointCheck` that concern the backup,
  /// and those of the closures.
  func rebuild(
    _ check: PointCheck,
    content: () throws -> PointCheck.Content?,
    pace: () throws -> Bool
  ) throws -> String?
  /// Removes temporary stores, also those that a crash has left.
  func removeTemporaryStores()
  /// Ends the use of the member's store and directory.
  func stop()
}

/// The state of a member after its replica's last turn.
package struct ArchiveHostStatus: Sendable {
  package let replica: ReplicaStatus
  /// When the member has learned of its current leader.
  package let leaderSince: MonotonicTime
  let settingsVersion: UInt64
  let backupRecord: Martletpb.BackupRecord?
  let hasPeers: Bool
  /// Whether the member's data is damaged or incomplete.
  let isCorrupt: Bool

  package init(
    replica: ReplicaStatus,
    leaderSince: MonotonicTime,
    settingsVersion: UInt64,
    backupRecord: Martletpb.BackupRecord?,
    hasPeers: Bool,
    isCorrupt: Bool
  ) {
    self.replica = replica
    self.leaderSince = leaderSince
    self.settingsVersion = settingsVersion
    self.backupRecord = backupRecord
    self.hasPeers = hasPeers
    self.isCorrupt = isCorrupt
  }
}

/// Everything that a store has committed at one moment; see `LMDBExport`.
package protocol StoreExport: Sendable {
  func metadata(_ key: String) throws(StorageError) -> [UInt8]?
  /// Fills `buffer` with the next bytes of the `RecordStream`, and returns their number; 0 at the end.
  func next(into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int
  /// Later reads throw `cancelled`.
  func end()
}

extension LMDBExport: StoreExport {}

/// The replica has stopped, or cannot serve the archiver at the moment. This is no failure of the backup's target.
package struct ReplicaUnavailable: Error, CustomStringConvertible {
  package init() {}

  package var description: String { "the replica is unavailable" }
}

extension ArchiveHost {
  package var sharedPlace: Martletpb.BackupWriter? { nil }

  /// The place to which this leader binds its history.
  func writer(in view: UploadView) -> Martletpb.BackupWriter? {
    view.hasOneVoter ? place : sharedPlace
  }

  /// Proposes an entry that changes nothing, so that an object can end at a new index; see `UploadFence`.
  func proposeMarker(in history: HistoryID) {
    let id: UInt64 = history.rawValue
    propose(.beginHistory, Etcdserverpb.BeginHistoryRequest(id: id, previousID: id))
  }
}
