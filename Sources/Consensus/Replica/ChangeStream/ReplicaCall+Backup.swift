package import MartletBase
package import MartletInternalProto
package import MartletProto
package import MartletRaft

/// The state of a replica that decides whether, and what, it uploads.
package struct UploadView: Sendable {
  package let history: HistoryID?
  package let isEnabled: Bool
  package var isLeader: Bool
  package let position: StreamPosition
  package let level: FeatureLevel
  package let heldBytes: Int
  package let settingsVersion: UInt64
  package let hasOneVoter: Bool
  package let record: Martletpb.BackupRecord?

  fileprivate init(_ machine: ReplicaMachine) {
    history = machine.tables.history
    level = machine.tables.featureLevel
    isEnabled = machine.isFitForBackup
    isLeader = machine.isEstablishedLeader
    position = machine.position
    heldBytes = machine.backupHeldBytes
    settingsVersion = machine.tables.settings.version
    hasOneVoter = machine.confState.voters.count == 1
    record = machine.tables.backup
  }
}

// The calls of the archiver.
extension ReplicaCall {
  package static func position() -> Self where Response == StreamPosition {
    Self { $0.position }
  }

  /// Reads all parts of the view at the same moment.
  package static func uploadView() -> Self where Response == UploadView {
    Self { UploadView($0) }
  }

  /// Responds with the first of `positions` after which all applied entries are in memory.
  package static func firstWithEntries(of positions: [StreamPosition]) -> Self
  where Response == StreamPosition? {
    Self { machine in positions.first { machine.hasEntries(after: $0.index) } }
  }

  package static func segmentEnd(
    after index: LogIndex,
    within fence: UploadFence,
    term: Term
  ) -> Self where Response == (end: StreamPosition, view: UploadView) {
    Self { ($0.segmentEnd(after: index, within: fence, term: term), UploadView($0)) }
  }

  package static func appliedEntries(
    after index: LogIndex,
    through end: LogIndex,
    bytesMax: Int
  ) -> Self where Response == [Entry]? {
    Self { $0.appliedEntries(after: index, through: end, bytesMax: bytesMax) }
  }

  package static func contradicts(_ other: StreamPosition, entries: [Entry]) -> Self
  where Response == Bool {
    Self { $0.contradicts(other, entries: entries) }
  }

  package static func contradicts(index: LogIndex, revision: Revision, time: Timestamp) -> Self
  where Response == Bool {
    Self { $0.contradicts(index: index, revision: revision, time: time) }
  }

  // MARK: The hold on the log

  /// Responds with the position afterwards.
  package static func holdLogForBackup(bytesMax: Int) -> Self where Response == StreamPosition {
    Self { machine in
      machine.holdLogForBackup(bytesMax: bytesMax)
      return machine.position
    }
  }

  /// Responds with the position afterwards.
  package static func endBackupHold() -> Self where Response == StreamPosition {
    Self { machine in
      machine.endBackupHold()
      return machine.position
    }
  }

  /// Responds with the bytes that are held afterwards.
  package static func limitBackupHold(bytesMax: Int) -> Self where Response == Int {
    Self { machine in
      machine.limitBackupHold(bytesMax: bytesMax)
      return machine.backupHeldBytes
    }
  }

  package static func releaseBackupHold(through index: LogIndex) -> Self where Response == Bool {
    Self { $0.releaseBackupHold(through: index) }
  }

  // MARK: Entries from peers

  package static func beginBackfill(wanted: LogIndex, needed: LogIndex) -> Self
  where Response == LogBackfill? {
    Self { $0.beginBackfill(wanted: wanted, needed: needed) }
  }

  package static func finishBackfill(_ backfill: LogBackfill) -> Self where Response == Bool {
    Self { $0.finishBackfill(backfill) }
  }

  package static func respond(to request: Martletpb.AppliedEntriesRequest) -> Self
  where Response == Martletpb.AppliedEntriesResponse {
    Self { $0.respond(to: request) }
  }
}

extension ReplicaCall where Response == LogIndex {
  /// The last entry that has raised a CORRUPT alarm at a standby's primary, as far as the standby has applied its log.
  package static func suspectIndex() -> Self {
    Self { LogIndex($0.tables.backup?.suspectIndex ?? 0) }
  }
}

extension ReplicaCall where Response == StreamPosition? {
  /// A replica that has failed may have stopped inside an entry.
  package static func positionUnlessBroken() -> Self { Self { $0.isBroken ? nil : $0.position } }
}

// The calls of a standby. They respond with the end of the log, and fail with `CancellationError` if the replica has failed.
// `check` runs on the replica's thread first, and may throw to withdraw the call.
extension ReplicaCall where Response == Result<LogIndex, any Error> {
  package static func follow(
    committed entries: [Entry],
    check: @escaping @Sendable () throws -> Void
  ) -> Self {
    feeding(check) { try $0.follow(committed: entries) }
  }

  package static func follow(
    _ snapshot: ReceivedSnapshot,
    check: @escaping @Sendable () throws -> Void
  ) -> Self {
    feeding(check) { try $0.follow(snapshot) }
  }

  private static func feeding(
    _ check: @escaping @Sendable () throws -> Void,
    _ feed: @escaping @Sendable (ReplicaMachine) throws -> Void
  ) -> Self {
    Self { machine in
      Result {
        if machine.isBroken { throw CancellationError() }
        try check()
        try feed(machine)
        return machine.lastPosition.index
      }
    }
  }
}
