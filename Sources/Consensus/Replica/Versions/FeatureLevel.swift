package import MartletBase
import MartletInternalProto
import MartletProto

/// A set of log operations, peer messages and stored formats. Each level includes the lower ones.
///
/// Nothing is proposed or served below `minimum`; lower levels occur only in stored data. A cluster uses a higher level once its
/// log has raised it there, so code that proposes, sends or stores something of such a level must first check
/// `ReplicatedTables.featureLevel`.
package struct FeatureLevel: Sendable, Hashable, Comparable, CustomStringConvertible {
  package let number: UInt64

  /// The level before the log has raised it.
  package static let initial = FeatureLevel(1)
  /// The lowest level at which a member serves.
  package static let minimum = FeatureLevel(8)
  /// The highest level that this build supports.
  package static let supported = FeatureLevel.teams

  /// 0, the value of a missing field, means the initial level.
  package init(_ number: UInt64) {
    self.number = max(number, 1)
  }

  package static func < (left: Self, right: Self) -> Bool { left.number < right.number }

  package var description: String { String(number) }

  /// This level, which this build must support, as it is stored.
  package var requirement: Requirement {
    // The names are stored and hashed, so they must not change.
    Requirement(level: self, release: self >= .teams ? "0.8.0" : "0.5.0")
  }

  /// A level as the log and the store record it. It names a release, so that an older one can say what it needs.
  package struct Requirement: Sendable, Hashable, CustomStringConvertible {
    package var level: FeatureLevel
    package var release: String

    package init(level: FeatureLevel, release: String) {
      self.level = level
      self.release = release
    }

    package var description: String {
      "feature level \(level), which requires Martlet \(release) or later"
    }
  }
}

// The levels from which an entry has a further effect. Old logs and backups are replayed as their writers applied them, so these
// belong only in code that applies entries.
extension FeatureLevel {
  /// The times and authors of revisions.
  package static let changeStream = FeatureLevel(5)
  /// The table of limits.
  package static let limits = FeatureLevel(6)
  /// Settings, credentials, and the records of terms, clock setbacks and mismatches.
  package static let safeguards = FeatureLevel(7)
  /// The owners of settings, and the backup's record of CORRUPT alarms.
  package static let provenance = FeatureLevel(8)
}

// The levels above the minimum, which proposers must check too.
extension FeatureLevel {
  /// Limits of roles, of bytes per second and of leases; the owners of leases; the compaction of limited prefixes.
  package static let teams = FeatureLevel(9)
}

extension FeatureLevel.Requirement {
  /// The metadata key of the cluster's level, which exists once the level has risen.
  package static let metadataKey = "replica.feature-level"
  /// `InternalRaftRequest.feature_level`.
  private static let entryField = 2003
  /// The first byte of that field's tag. Every other entry begins with the tag of `InternalRaftRequest.ID`.
  private static let entryFirstByte = UInt8(truncatingIfNeeded: entryField << 3 | 2) | 0x80

  /// The log entry that raises the cluster to this level. It has only this one field.
  package var entry: SharedBytes {
    var request = Etcdserverpb.InternalRaftRequest()
    request.featureLevel = message
    return SharedBytes(request.encoded())
  }

  /// Reads what `entry` wrote; nil for any other entry, which takes one comparison.
  @inline(__always)
  package init?(entry bytes: UnsafeRawBufferPointer) {
    guard bytes.first == Self.entryFirstByte,
      let message = try? Etcdserverpb.InternalRaftRequest(decoding: bytes).featureLevel
    else { return nil }
    self.init(message)
  }

  package func encoded() -> [UInt8] { message.encoded() }

  package init(decoding bytes: [UInt8]) throws {
    self.init(try Etcdserverpb.FeatureLevelRequest(decoding: bytes))
  }

  private var message: Etcdserverpb.FeatureLevelRequest {
    Etcdserverpb.FeatureLevelRequest(level: level.number, release: release)
  }

  private init(_ message: Etcdserverpb.FeatureLevelRequest) {
    self.init(level: FeatureLevel(message.level), release: message.release)
  }
}
