import MartletInternalProto
import MartletMVCC
import MartletProto
import MartletReplica

/// A replicated table that travels in the bucket `meta` of a snapshot in etcd's format. etcd ignores it.
struct MartletRecord: Sendable {
  let key: String
  /// Its key in the store's metadata.
  let metadataKey: String
  /// What an error calls it.
  let subject: String
  /// The level that a store restored with this table begins at.
  let level: FeatureLevel
  let isValid: @Sendable ([UInt8]) -> Bool
  /// Its value in a snapshot, given that in the store; nil for none.
  var exported: @Sendable ([UInt8]) -> [UInt8]? = { $0 }
}

extension EtcdContent {
  /// The encoded table of credentials, in a snapshot of a managed cluster.
  package var credentials: [UInt8]? { tables[EtcdKey.martletCredentials] }
}

extension EtcdKey {
  fileprivate static let martletCredentials = "martletCredentials"
  static let martletRecords: [MartletRecord] = [
    MartletRecord(
      key: martletCredentials,
      metadataKey: Martletpb.CredentialTable.metadataKey,
      subject: "the credentials",
      level: FeatureLevel(7),
      isValid: { (try? Martletpb.CredentialTable(decoding: $0)) != nil },
      exported: { (try? Martletpb.CredentialTable(decoding: $0))?.atLevel8.encoded() ?? $0 }
    ),
    // It replaces the previous record, whose revocations may cover more certificates.
    MartletRecord(
      key: "martletCredentials9",
      metadataKey: Martletpb.CredentialTable.metadataKey,
      subject: "the credentials",
      level: FeatureLevel(7),
      isValid: { (try? Martletpb.CredentialTable(decoding: $0)) != nil },
      exported: {
        guard let table = try? Martletpb.CredentialTable(decoding: $0) else { return nil }
        return table.atLevel8 == table ? nil : $0
      }
    ),
    MartletRecord(
      key: "martletLimits",
      metadataKey: LimitTable.metadataKey,
      subject: "the limits",
      level: FeatureLevel(6),
      isValid: { LimitTable(decoding: $0) != nil },
      exported: { LimitTable(decoding: $0)?.atLevel8.encoded() }
    ),
    // It replaces the previous record, which is all that a release without level 9 reads.
    MartletRecord(
      key: "martletLimits9",
      metadataKey: LimitTable.metadataKey,
      subject: "the limits",
      level: .teams,
      isValid: { LimitTable(decoding: $0) != nil },
      exported: {
        LimitTable(decoding: $0)?.limits.contains(where: \.isOfLevel9) == false ? nil : $0
      }
    ),
    MartletRecord(
      key: "martletSettings",
      metadataKey: SettingTable.metadataKey,
      subject: "the settings",
      level: FeatureLevel(7),
      isValid: { SettingTable(decoding: $0) != nil }
    ),
  ]
}
