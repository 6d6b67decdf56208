import MartletBase
import MartletBoltFile
package import MartletEtcdFiles
import MartletFiles
import MartletMembership
import MartletProto
import MartletStorage

/// A snapshot in etcd's format, for the return to etcd.
package struct ReturnSnapshot {
  package let source: SnapshotSource
  package let content: EtcdContent
  private let file: BoltFile

  private static let prefix: String = "to-etcd-"

  package init(path: String) throws {
    let source = try SnapshotSource(path: path)
    self.source = source
    (file, content) = try MigrationError.readingBolt(at: path) {
      let file: BoltFile = try source.openBolt()
      return (file, try EtcdContent(reading: file, path: path))
    }
  }

  package var learnerCount: Int { content.members.count(where: \.isLearner) }

  static func path(of member: MemberID, in folder: String) -> String {
    "\(folder)/\(prefix)\(member).db"
  }

  /// The members' snapshots in a folder.
  package static func all(in folder: String) throws -> [ReturnSnapshot] {
    try Files.list(folder).filter { $0.hasPrefix(prefix) && $0.hasSuffix(".db") }.sorted()
      .map { try ReturnSnapshot(path: "\(folder)/\($0)") }
  }

  /// The snapshot's revision, and the `hashValue` of each current pair by that of its key.
  package func fingerprints(
    _ report: @escaping ProgressReport
  ) throws -> (revision: Int64, pairs: [Int: Int]) {
    try source.verify(skips: false, report)
    var revision: Int64 = max(content.scheduledCompaction, content.finishedCompaction, 1)
    var pairs: [Int: Int] = [:]
    guard let keys = content.keys else { return (revision, pairs) }
    try file.forEach(in: keys) { entry in
      guard let change = EtcdRevision(entry.key) else {
        throw MigrationError.file(path: source.path, reason: "a record has no revision")
      }
      let pair = try Mvccpb.KeyValue(decoding: entry.value)
      revision = max(revision, change.revision.main)
      // A record without a key only marks the revision.
      pairs[pair.key.hashValue] = change.isTombstone || pair.key.isEmpty ? nil : pair.hashValue
    }
    return (revision, pairs)
  }
}
