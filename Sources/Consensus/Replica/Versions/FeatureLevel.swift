package import MartletBase
import MartletInternalProto
import MartletProto

/// A set of log operations, peer messages and stored formats. Each level includes the lower ones.
///
/// A cluster uses only the level that its log has raised it to, which happens once every member offers it. Code that
/// proposes, sends or stores something new must first check `ReplicatedTables.featureLevel`.
package struct FeatureLevel: Sendable, Hashable, Comparable, CustomStringConvertible {
  package let number: UInt64

  /// The level of releases up to 0.2.0, which announce none and skip log operations that they do not know.
  package static let initial = FeatureLevel(1)
  /// Adds `ReplicatedOperation.rangeCompaction`. From this level on, members stop at an operation that they do not know.
  package static let rangeCompactions = FeatureLevel(2)
  /// Adds format 2 of the store, whose records have checksums and are compressed.
  package static let checkedRecords = FeatureLevel(3)
  /// Adds `MembershipChange.Kind.addNamed`, and with it `Member.isReadReplica` and `Member.reservedName`.
  package static let memberRoles = FeatureLevel(4)
  /// Adds the leader's time in entries, the stored times and authors of revisions, and `ReplicatedOperation.beginHistory`.
  package static let changeStream = FeatureLevel(5)
  /// Adds `ReplicatedOperation.setLimit` and the table of limits.
  package static let limits = FeatureLevel(6)
  /// Adds the log operations, peer messages and stored formats of release 0.4.0.
  package static let safeguards = FeatureLevel(7)
  /// Adds the log operations, peer messages and stored formats of release 0.5.0.
  package static let provenance = FeatureLevel(8)
  /// The highest level that this build supports.
  package static let supported = provenance

  /// 0, the value of a missing field, means the initial level.
  package init(_ number: UInt64) {
    self.number = max(number, 1)
  }

  package static func < (left: Self, right: Self) -> Bool { left.number < right.number }

  package var description: String { String(number) }

  /// This level, which this build must support, with a release that supports it.
  package var requirement: Requirement {
    let release =
      switch self {
      case ...Self.limits: "0.3.0"
      case .safeguards: "0.4.0"
      default: "0.5.0"
      }
    return Requirement(level: self, release: release)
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
