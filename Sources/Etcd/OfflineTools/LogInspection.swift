package import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletLog
package import MartletMemberFiles
import MartletProto
import MartletRaft
import MartletReplica

/// A description of one record of a member's log.
package struct InspectedRecord: Sendable {
  /// `entry`, `hard-state`, `snapshot` or `metadata`.
  package var kind = ""
  /// The index of an entry or a snapshot mark; nil for other records.
  package var index: LogIndex?
  package var term: Term?
  /// For an entry: the name of the request in it, `configuration`, `stamp` or `empty`.
  package var request: String?
  /// For an entry: the size of its content, in bytes.
  package var sizeBytes: Int?
  /// Further information as text.
  package var detail = ""
  package var file: String
  package var offset: Int
}

/// Reads the log of a member that is not running.
package enum LogInspection {
  /// Calls `visit` with every record in the order in which they were written. Entries that were
  /// replaced later are included, but only entries with an index in `range`. Every checksum is
  /// verified: when the log is damaged, the records before the damage are visited first, and then
  /// `LogError.damaged` is thrown.
  package static func forEachRecord(
    dataDirectory path: String,
    logDirectory: String? = nil,
    keyring: Keyring? = nil,
    range: ClosedRange<UInt64>,
    _ visit: (InspectedRecord) -> Void
  ) throws {
    let directory = try OfflineDirectory.open(path, logDirectory: logDirectory)
    defer { directory.close() }
    let key = try directory.readDataKey(with: keyring)
    try OfflineDirectory.forEachRecord(directory, key: key) { dumped in
      var record = InspectedRecord(file: dumped.file, offset: dumped.offset)
      describe(dumped.record, into: &record)
      if record.kind == "entry", let index = record.index, !range.contains(index.rawValue) {
        return
      }
      visit(record)
    }
  }

  private static func describe(_ found: LogRecord, into record: inout InspectedRecord) {
    switch found {
    case .metadata(let metadata, _):
      record.kind = "metadata"
      record.detail = "member \(metadata.memberID) of cluster \(metadata.clusterID)"
    case .hardState(let state):
      record.kind = "hard-state"
      record.term = state.term
      let vote = state.vote == .none ? "nobody" : "\(state.vote)"
      record.detail = "commit \(state.commit), vote for \(vote)"
    case .snapshot(let mark):
      record.kind = "snapshot"
      record.index = mark.index
      record.term = mark.term
      record.detail = mark.replacesLog ? "replaces the log" : "the store has what is before"
    case .entry(let entry):
      record.kind = "entry"
      record.index = entry.index
      record.term = entry.term
      record.sizeBytes = entry.data.count
      record.request = request(in: entry)
      let stamp = entry.decoded?.stamp ?? .unknown
      record.detail = [history(begunBy: entry), stamp == .unknown ? nil : "time \(stamp)"]
        .compactMap { $0 }.joined(separator: ", ")
    }
  }

  private static func history(begunBy entry: RecoveredEntry) -> String? {
    guard entry.kind == EntryKind.normal else { return nil }
    return entry.data.withUnsafeBytes { bytes in
      var scanner = WireScanner(bytes)
      while let field = try? scanner.next() {
        guard field.number == ReplicatedOperation.beginHistory.rawValue,
          case .content(let content) = field.value,
          let request = try? Etcdserverpb.BeginHistoryRequest(decoding: content)
        else { continue }
        return HistoryID(request.id)?.description
      }
      return nil
    }
  }

  private static func request(in entry: RecoveredEntry) -> String {
    if entry.kind == EntryKind.configuration { return "configuration" }
    if entry.kind != EntryKind.normal { return "kind \(entry.kind)" }
    if entry.data.isEmpty { return "empty" }
    if entry.decoded?.hasRequest == false { return "stamp" }
    return entry.data.withUnsafeBytes { bytes in
      if FeatureLevel.Requirement(entry: bytes) != nil { return "featureLevel" }
      var scanner = WireScanner(bytes)
      while let field = try? scanner.next() {
        if let operation = ReplicatedOperation(rawValue: field.number), case .content = field.value
        {
          return "\(operation)"
        }
      }
      return "unknown"
    }
  }
}
