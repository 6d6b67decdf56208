package import MartletBase
import MartletInternalProto
import MartletProto
package import MartletReplica

/// The content of an object's first block.
package struct ObjectDescription: Hashable, Sendable {
  /// The state before a segment's first entry; nil in a base snapshot.
  package var start: StreamPosition?
  package var end: StreamPosition
  /// The cluster's feature level at the end.
  package var level: FeatureLevel
  package var clusterID: ClusterID
  /// The size of the store that a base snapshot was taken from.
  package var storeBytes: Int
  /// See `KeyChain`.
  package var formerKeys: [[UInt8]] = []

  package init(
    start: StreamPosition?,
    end: StreamPosition,
    level: FeatureLevel,
    clusterID: ClusterID,
    storeBytes: Int = 0
  ) {
    self.start = start
    self.end = end
    self.level = level
    self.clusterID = clusterID
    self.storeBytes = storeBytes
  }

  /// `start`, unless the writer knew that state only from the name of the previous object.
  var comparableStart: StreamPosition? { start?.term == .zero ? nil : start }

  /// The object that has this description.
  package func object(of history: HistoryID) -> BackupObject {
    BackupObject(
      start.map { .segment(start: $0.index) } ?? .base,
      of: history,
      end: RestorePoint(end)
    )
  }

  func encoded() -> [UInt8] {
    Martletpb.BackupDescription(
      start: start?.message,
      end: end.message,
      featureLevel: level.number,
      release: level.requirement.release,
      clusterID: clusterID.rawValue,
      storeBytes: Int64(storeBytes),
      formerKeys: formerKeys
    ).encoded()
  }

  /// Throws unless the description matches the name of `object`, and this release supports its level.
  init(decoding bytes: UnsafeRawBufferPointer, of object: BackupObject) throws(BackupError) {
    guard let message = try? Martletpb.BackupDescription(decoding: bytes), let end = message.end
    else { throw .damaged(object: object.name, reason: "its description cannot be decoded") }
    self.init(
      start: message.start.map { StreamPosition($0) },
      end: StreamPosition(end),
      level: FeatureLevel(message.featureLevel),
      clusterID: ClusterID(message.clusterID),
      storeBytes: Int(clamping: message.storeBytes)
    )
    formerKeys = message.formerKeys
    guard level <= .supported else {
      let release = String(
        message.release.prefix(32).prefix { $0.isASCII && $0 > " " && $0 <= "~" }
      )
      throw .newerLevel(object: object.name, .init(level: level, release: release))
    }
    guard self.object(of: object.history).name == object.name else {
      throw .damaged(object: object.name, reason: "its description does not match its name")
    }
  }
}
