import MartletBase
import MartletBoltFile
import MartletFiles
import MartletInternalProto
import MartletLog
import MartletProto
import MartletReplica

/// One of etcd's database files, and a summary of the log that follows it.
struct EtcdRecoveryInput {
  let path: String
  /// Nil when etcd would start with an empty database.
  let file: BoltFile?
  let content: EtcdContent
  /// The last entry that the database has.
  let applied: LogIndex
  private(set) var snapshot: EtcdSnapshotFile?
  /// The highest cluster version in the log, which the database may not have yet.
  private(set) var loggedRelease = EtcdRelease.older
  private(set) var fold = EtcdLogFold()
  /// The changes of the member list after the snapshot.
  private(set) var changes: EtcdMembership.Changes = []
  private(set) var hasV2Entries = false
  /// The size of the entries that may be kept though the database has them.
  private(set) var olderBytes = 0
  /// The last entry that changes authentication or alarms, and the last one that adds a learner.
  private(set) var lastRuleChange = LogIndex.zero
  private(set) var lastLearner = LogIndex.zero
  /// The names in the database and in the entries that it lacks.
  private(set) var names: EtcdNames

  var release: EtcdRelease { EtcdRelease(content.storageVersion) }

  /// Throws `MigrationError`.
  init(
    _ path: String,
    _ snapDirectory: String,
    _ log: EtcdLog,
    _ report: @escaping ProgressReport
  ) throws {
    self.path = path
    (file, content) = try MigrationError.readingBolt(at: path) {
      if try Self.isMissingOrEmpty(path) { return (nil, EtcdContent(path: path)) }
      let file = try BoltFile(path: path)
      return (file, try EtcdContent(reading: file, path: path))
    }
    applied = LogIndex(content.consistentIndex)
    names = content.names
    snapshot = try EtcdSnapshotFile.newest(in: snapDirectory, notAbove: applied)
    let usesDatabase: Bool = snapshot == nil && EtcdRelease(content.storageVersion) >= .minor6
    let start: LogIndex = usesDatabase ? log.segments[0].firstIndex : snapshot?.index ?? .zero
    try log.forEachRecord(from: start, phase: "reading the log", report) { record in
      try take(record)
    }
    // Without a snapshot record, the log has all changes of the members.
    guard usesDatabase, start > .zero || fold.snapshot.index > .zero else { return }
    // If the log lacks the entry, the caller finds a received snapshot or reports the gap.
    guard
      let term = fold.term(at: applied)
        ?? (fold.snapshot.index == applied ? fold.snapshot.term : nil)
    else { return }
    snapshot = EtcdSnapshotFile(database: content, term: term)
    changes.removeAll { [applied] in $0.index <= applied }
    hasV2Entries = false
  }

  static func isMissingOrEmpty(_ path: String) throws(MigrationError) -> Bool {
    try MigrationError.wrapping(Files.read(path, bytesMax: 1))?.isEmpty ?? true
  }

  private mutating func take(_ record: EtcdLogRecord) throws(EtcdLog.Refusal) {
    try fold.take(record)
    guard case .entry(let entry) = record else { return }
    if entry.index <= applied, entry.index + EtcdState.olderEntriesMax > applied {
      olderBytes += entry.data.count
    }
    while let last = changes.last, last.index >= entry.index { changes.removeLast() }
    guard !entry.data.isEmpty else { return }
    let isAfterSnapshot = entry.index > snapshot?.index ?? .zero
    if entry.type == EtcdEntry.configurationType {
      guard let change = EtcdMemberChange(configuration: entry.data) else {
        throw EtcdLog.Refusal(reason: "entry \(entry.index) is not a valid membership change")
      }
      if case .membership(let request, _) = change, request.kind.addsLearner {
        lastLearner = max(lastLearner, entry.index)
      }
      if isAfterSnapshot { changes.append((entry.index, change)) }
      return
    }
    switch try? EtcdRequest(entry.data) {
    case .attributes(let id, let name, let clientURLs) where isAfterSnapshot:
      changes.append((entry.index, .attributes(id, name: name, clientURLs: clientURLs)))
    case .v2Keys where isAfterSnapshot: hasV2Entries = true
    case .operation(let operation, let request, let proposer):
      note(operation, request, at: entry.index)
      guard entry.index > applied else { break }
      _ = names.add(proposer.username, .user)
      // The replay reports a request that cannot be decoded.
      if operation.changesAuth { _ = try? names.add(operation.nameFields, in: request) }
    default: break
    }
  }

  private mutating func note(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    at index: LogIndex
  ) {
    // Health checks list the alarms through the log.
    let changesAlarm =
      operation == .alarm && (try? Etcdserverpb.AlarmRequest(decoding: request))?.action != .get
    if changesAlarm || operation.changesAuth { lastRuleChange = max(lastRuleChange, index) }
    guard operation == .clusterVersionSet,
      let version = try? Membershippb.ClusterVersionSetRequest(decoding: request).ver
    else { return }
    loggedRelease = max(loggedRelease, EtcdRelease(version))
  }
}
