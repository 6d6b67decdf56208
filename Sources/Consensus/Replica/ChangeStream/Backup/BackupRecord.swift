package import MartletBase
package import MartletInternalProto
package import MartletProto

extension Martletpb.BackupRecord {
  /// The metadata key of `ReplicatedTables.backup`: the encoded message.
  static let metadataKey = "replica.backup"

  package func describes(_ history: HistoryID, at url: String) -> Bool {
    self.history == history.rawValue && self.url == url
  }

  /// Whether the cluster has written `history` to `url`, and has not stopped since.
  package func binds(_ history: HistoryID, to url: String) -> Bool {
    describes(history, at: url) && !isClosed
  }

  /// Whether a leader that uses `url`, or no target, must close the recorded history. A copy must not: its original may
  /// still write there. `own` is as in `WriterStanding`.
  package func needsClosing(
    _ history: HistoryID,
    using url: String?,
    by own: Martletpb.BackupWriter?
  ) -> Bool {
    binds(history, to: self.url) && self.url != url
      && WriterStanding(of: own, recorded: writer) == .original
  }

  /// Whether a member without a key must not upload to `url`. That holds in any history, so that a restored cluster
  /// does not put its data beside the encrypted copy.
  package func requiresKey(at url: String) -> Bool { keyFingerprint != 0 && self.url == url }
}

extension Martletpb.BackupVerification {
  /// Negative if the clock was ahead then.
  package func age(at now: Timestamp) -> Duration {
    .milliseconds(now.milliseconds) - .milliseconds(time)
  }
}

extension ReplicatedTables {
  /// Records that the entry at `index` has raised a CORRUPT alarm. Members copy each other's stores, so any earlier base
  /// snapshot may have the wrong data, whoever has uploaded it.
  mutating func suspectBackup(at index: LogIndex) {
    guard featureLevel >= .provenance, history != nil else { return }
    var record: Martletpb.BackupRecord = backup ?? .init()
    record.suspectIndex = index.rawValue
    backup = record
  }
}
