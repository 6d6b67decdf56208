import MartletBase
import MartletFiles
package import MartletFollower
import MartletMemberFiles
import MartletReplica

/// The content of `member/STANDBY`; see `MemberFiles/FORMAT.md`.
package struct StandbyRecord: Sendable {
  var history: HistoryID
  /// Whether the standby has loaded an encrypted base snapshot. It then rejects objects that are not encrypted.
  var requiresEncryption = false
  /// See `FollowerHost.baseIndex`.
  var baseIndex = LogIndex.zero
  /// Once this is stored, the member never follows the backup again.
  package var promotion: Promotion?
  var promotionTime: Timestamp?

  static func file(in dataDirectory: String) -> RecordFile {
    RecordFile(StateFile.standby.path(in: dataDirectory))
  }

  func write(in dataDirectory: String) throws(FileError) {
    var fields = ["history": "\(history)", "encrypted": "\(requiresEncryption)"]
    fields["base"] = "\(baseIndex)"
    if let promotion {
      fields["promoted-cluster"] = "\(promotion.clusterID)"
      fields["revision-increase"] = "\(promotion.revisionIncrease)"
    }
    fields["promoted-at"] = promotionTime.map { "\($0.milliseconds)" }
    try Self.file(in: dataDirectory).write(fields)
  }
}

extension StandbyRecord {
  /// Nil when the file is missing or damaged.
  package init?(in dataDirectory: String) {
    guard let fields = Self.file(in: dataDirectory).read(),
      let history = fields["history"].flatMap({ HistoryID(name: $0) })
    else { return nil }
    self.init(history: history, requiresEncryption: fields["encrypted"] == "true")
    baseIndex = LogIndex(fields["base"].flatMap { UInt64($0) } ?? 0)
    if let cluster = fields["promoted-cluster"].flatMap({ UInt64($0, radix: 16) }),
      let increase = fields["revision-increase"].flatMap({ UInt64($0) })
    {
      promotion = Promotion(clusterID: ClusterID(cluster), revisionIncrease: increase)
    }
    promotionTime = fields["promoted-at"].flatMap { Int64($0) }.map { Timestamp(milliseconds: $0) }
  }
}
