import MartletBase
import MartletInternalProto
import MartletProto

// The durable form, `martletpb.MemberTable`.
extension MemberTable {
  /// The version that `encoded` writes and the newest that `init(decoding:)` reads.
  private static let formatVersion: UInt64 = 1

  package func encoded() -> [UInt8] {
    Martletpb.MemberTable(
      clusterID: clusterID.rawValue,
      members: members.map(\.stored),
      removedIDs: removedIDs.map(\.rawValue),
      clusterVersion: clusterVersion,
      formatVersion: Self.formatVersion
    ).encoded()
  }

  /// Reads what `encoded` wrote. Throws unless the result fulfils every invariant of the table.
  package init(decoding bytes: [UInt8]) throws(MemberTableDecodeError) {
    guard let table = try? Martletpb.MemberTable(decoding: bytes) else { throw .damaged }
    guard table.formatVersion <= Self.formatVersion else { throw .newerFormat(table.formatVersion) }
    guard table.formatVersion > 0, table.members.count <= Self.memberCountMax,
      Self.ascendFromOne(table.members.map(\.id)), Self.ascendFromOne(table.removedIDs)
    else { throw .damaged }
    self.init(
      clusterID: ClusterID(table.clusterID),
      members: try table.members.map(Member.init(stored:)),
      removedIDs: table.removedIDs.map { MemberID($0) },
      clusterVersion: table.clusterVersion
    )
    for member in members where isRemoved(member.id) { throw .damaged }
  }

  private static func ascendFromOne(_ ids: [UInt64]) -> Bool {
    zip([0] + ids, ids).allSatisfy { $0 < $1 }
  }
}

extension Member {
  fileprivate var stored: Martletpb.StoredMember {
    Martletpb.StoredMember(
      id: id.rawValue,
      name: name,
      peerURLs: peerURLs,
      clientURLs: clientURLs,
      isLearner: isLearner,
      isReadReplica: isReadReplica,
      reservedName: reservedName
    )
  }

  fileprivate init(stored: Martletpb.StoredMember) throws(MemberTableDecodeError) {
    guard max(stored.peerURLs.count, stored.clientURLs.count) <= MemberTable.urlCountMax,
      stored.isLearner || !stored.isReadReplica
    else { throw .damaged }
    self.init(
      id: MemberID(stored.id),
      name: stored.name,
      peerURLs: stored.peerURLs,
      clientURLs: stored.clientURLs,
      isLearner: stored.isLearner,
      isReadReplica: stored.isReadReplica,
      reservedName: stored.reservedName
    )
  }
}

/// Why bytes cannot be read as a member table.
package enum MemberTableDecodeError: Error, Hashable, Sendable {
  case damaged
  /// Written by a newer release than this one.
  case newerFormat(UInt64)
}
