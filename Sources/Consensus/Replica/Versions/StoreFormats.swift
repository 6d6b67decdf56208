package import MartletStorage

// The formats of the store that each feature level allows.
extension StoreEncoding {
  /// The newest format of a feature level.
  package init(at level: FeatureLevel) {
    self.init(isChecked: level >= .checkedRecords)
    hasHashedDigests = level >= .provenance
  }
}

extension LMDBStorage {
  /// Makes the next defragmentation write the newest format of a feature level.
  package func requireFormat(of level: FeatureLevel) {
    let wanted = StoreEncoding(at: level)
    if wanted.isChecked { requireChecksums() }
    if wanted.hasHashedDigests { requireHashedDigests() }
  }

  /// The cluster's level as of the store's last commit.
  package func storedLevel() throws -> FeatureLevel {
    guard let bytes = try metadata(FeatureLevel.Requirement.metadataKey) else { return .initial }
    return try FeatureLevel.Requirement(decoding: bytes).level
  }
}
