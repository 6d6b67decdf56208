import MartletBase
import MartletInternalProto
package import MartletLog
package import MartletMembership
package import MartletProto
package import MartletRaft
package import MartletStorage

/// The metadata that the store keeps beside the key-value data, written in one transaction with it: how far the
/// log is applied there, and the membership at that point.
package struct StoredMetadata: Sendable {
  package var applied: LogMark
  package var members: MemberTable

  package static let appliedKey = "replica.applied"
  package static let membersKey = "replica.members"
  /// The key of `AuthState.encoded()`, which exists once there has been a user or role.
  package static let authKey = "replica.auth"

  /// The key of the snapshot's mark, in a store that was received as a snapshot. While the store's
  /// applied index is still that of the mark, the log may not know of the snapshot yet; see `Recovery`. It is
  /// removed once a comparison has confirmed the snapshot; see `SourceSnapshot`.
  package static let installKey = "replica.install"

  package init(applied: LogMark, members: MemberTable) {
    self.applied = applied
    self.members = members
  }

  /// The start of a new cluster: nothing applied, and the founders as voters.
  package init(founding members: MemberTable) {
    let confState = ConfState(voters: members.voters.map(\.id))
    self.init(
      applied: LogMark(index: .zero, term: .zero, confState: confState),
      members: members
    )
  }

  /// The start of a member that joins a cluster: nothing applied, and no membership until a snapshot
  /// brings it. (The log's entries alone would not do, because none of them names the founders.) `members`
  /// is the table that its peers reported, with which it can reach them.
  package init(joining members: MemberTable) {
    self.init(
      applied: LogMark(index: .zero, term: .zero, confState: ConfState()),
      members: members
    )
  }

  /// The key-value pairs to store: a `raftpb.SnapshotMetadata` and the member table.
  package func encoded() -> MetadataChanges {
    [
      (Self.appliedKey, applied.encoded()),
      (Self.membersKey, members.encoded()),
    ]
  }

  /// Reads what `encoded` wrote. Returns nil when nothing was ever stored.
  package init?(_ value: (_ key: String) throws -> [UInt8]?) throws {
    guard let applied = try value(Self.appliedKey), let members = try value(Self.membersKey) else {
      return nil
    }
    self.applied = try LogMark(decoding: applied)
    self.members = try MemberTable(decoding: members)
  }
}

extension LogMark {
  /// The mark as a `raftpb.SnapshotMetadata`.
  package func encoded() -> [UInt8] { Raftpb.SnapshotMetadata(self).encoded() }

  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    self.init(try Raftpb.SnapshotMetadata(decoding: bytes))
  }

  /// The mark as `StoredMetadata.installKey` records it. A snapshot at index 0 becomes entry 1 of term 0, which no log has. The
  /// store then counts as a copy, and a restart keeps the log.
  var installRecord: LogMark {
    LogMark(index: max(index, LogIndex(1)), term: term, confState: confState)
  }

  /// The mark as the log records it.
  package var snapshotMark: SnapshotMark {
    SnapshotMark(
      index: index,
      term: term,
      confState: SharedBytes(Raftpb.ConfState(confState).encoded())
    )
  }
}
