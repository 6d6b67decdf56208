import Glibc
package import MartletBase
package import MartletMemberFiles
package import MartletMembership

/// A copy of the member list outside of the store, with which a damaged member finds its peers.
package struct KnownMembers: Equatable, Sendable {
  package var memberID: MemberID
  package var table: MemberTable
  /// Where the log was when the member last ran; see `logLocation(of:)`.
  package var logLocation: String

  package init(memberID: MemberID, table: MemberTable, logLocation: String) {
    self.memberID = memberID
    self.table = table
    self.logLocation = logLocation
  }

  package init?(_ fields: RecordFile.Fields?) {
    guard let id = fields?["member"].flatMap({ UInt64($0, radix: 16) }),
      let bytes = fields?["members"].flatMap(Hex.decode),
      let table = try? MemberTable(decoding: bytes),
      let logLocation = fields?[RepairFiles.logLocationField]
    else { return nil }
    self.init(memberID: MemberID(id), table: table, logLocation: logLocation)
  }

  /// Nil when the directory has no intact copy.
  package init?(dataDirectory: String) {
    self.init(RepairFiles(dataDirectory: dataDirectory).members.read())
  }

  package var fields: RecordFile.Fields {
    [
      "member": "\(memberID)", "members": Hex.encode(table.encoded()),
      RepairFiles.logLocationField: logLocation,
    ]
  }

  package var isRemoved: Bool { table.isRemoved(memberID) }

  /// Whether another member could lead, and so provide the data.
  package var hasVotingPeer: Bool { table.voters.contains { $0.id != memberID } }

  /// The value of `--wal-dir` as an absolute path without links; empty if the flag is not set.
  package static func logLocation(of logDirectory: String) -> String {
    guard !logDirectory.isEmpty, let resolved = realpath(logDirectory, nil) else {
      return logDirectory
    }
    defer { free(resolved) }
    return String(cString: resolved)
  }
}
