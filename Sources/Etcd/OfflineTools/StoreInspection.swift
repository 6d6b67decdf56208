import MartletAuth
import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletLease
import MartletMVCC
import MartletMembership
package import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

/// Statistics about a store.
package struct StoreFigures: Sendable {
  package var revision: Int64
  package var compacted: Int64
  package var compactionFinished: Int64
  /// The number of stored revisions, and how many of them are tombstones.
  package var revisionCount = 0
  package var tombstoneCount = 0
  /// The size of all stored pairs together, and of the longest one, in bytes.
  package var pairBytes = 0
  package var longestPairBytes = 0
  package var leaseCount: Int
  package var userCount: Int
  package var roleCount: Int
  package var isAuthEnabled: Bool
  package var memberCount: Int
  /// Index and term of the last applied log entry; nil in a file that no member has used yet.
  package var appliedIndex: UInt64?
  package var appliedTerm: UInt64?
  /// The number of requests in the log that are not in the store yet.
  package var unappliedCount: Int
  /// The size of the file, and of the part that is in use, in bytes.
  package var fileBytes: Int
  package var usedBytes: Int
}

extension OfflineStore {
  /// Reads every stored revision once to collect the statistics.
  package func figures() throws -> StoreFigures {
    var figures = StoreFigures(
      revision: summary.state.current,
      compacted: summary.state.compacted,
      compactionFinished: summary.state.compactionFinished,
      leaseCount: summary.leaseCount,
      userCount: summary.auth.users.count,
      roleCount: summary.auth.roles.count,
      isAuthEnabled: summary.auth.isEnabled,
      memberCount: summary.metadata?.members.members.count ?? 0,
      appliedIndex: summary.metadata?.applied.index.rawValue,
      appliedTerm: summary.metadata?.applied.term.rawValue,
      unappliedCount: unappliedCount,
      fileBytes: directory == nil ? base.bytesOnDisk : try OpenFile(reading: path).size(),
      usedBytes: base.bytesInUse
    )
    try base.scanAll { _, isTombstone, value in
      figures.revisionCount += 1
      if isTombstone { figures.tombstoneCount += 1 }
      figures.pairBytes += value.count
      figures.longestPairBytes = max(figures.longestPairBytes, value.count)
      return true
    }
    return figures
  }

  /// Visits the records other than keys: the name, the size in bytes, and a description, which is empty
  /// for records without a readable form.
  package func forEachRecord(
    _ visit: (_ name: String, _ sizeBytes: Int, _ text: String) -> Void
  ) throws {
    try base.forEachMetadata(prefix: "") { name, value in
      visit(name, value.count, text(of: name, value))
    }
  }

  private func text(of name: String, _ value: UnsafeRawBufferPointer) -> String {
    if name.hasPrefix(LeaseRegistry.keyPrefix),
      let lease = StoredLease(key: name.dropFirst(LeaseRegistry.keyPrefix.count), value)
    {
      let left = lease.remainingSeconds > 0 ? ", \(lease.remainingSeconds) s left" : ""
      return "lease \(lease.id), \(lease.grantedSeconds) s\(left)"
    }
    switch name {
    case StoredState.key:
      return "revision \(summary.state.current), compacted \(summary.state.compacted)"
    case "replica.applied":
      guard let mark = summary.metadata?.applied else { return "" }
      return "entry \(mark.index) of term \(mark.term)"
    case "replica.members":
      let members = summary.metadata?.members.members ?? []
      return members.map { "\($0.id)=\($0.name)" }.joined(separator: " ")
    case "replica.auth":
      return "\(summary.auth.isEnabled ? "on" : "off"), revision \(summary.auth.revision), "
        + "\(summary.auth.users.count) users, \(summary.auth.roles.count) roles"
    case Timestamp.metadataKey: return Timestamp(decoding: Array(value)).description
    case HistoryID.metadataKey: return HistoryID(decoding: Array(value))?.description ?? ""
    default: return ""
    }
  }

  /// Visits the keys that begin with `prefix`, as they were at `revision` (0 for the newest), at most
  /// `limit` of them (0 for all). Builds the index, which needs as much memory as in the server. Throws
  /// `MigrationError.flags` when the revision cannot be read.
  package func forEachKey(
    prefix: [UInt8],
    revision: Int64,
    limit: Int64,
    keysOnly: Bool,
    _ visit: (Mvccpb.KeyValue) -> Void
  ) throws {
    let store = try open()
    var request = Etcdserverpb.RangeRequest(prefix: prefix, keysOnly: keysOnly)
    request.limit = limit
    request.revision = revision
    do {
      try store.forEachPage(of: request) { page, _ in page.kvs.forEach(visit) }
    } catch let error as StoreError {
      throw MigrationError(error, revision: revision, of: self)
    }
  }
}
