import MartletMemberFiles

/// The small files in a data directory's `member` that repairs and scrubs use. `MemberFiles/FORMAT.md` describes them.
package struct RepairFiles: Sendable {
  /// `KnownMembers`.
  let members: RecordFile
  /// `RepairRecord`; exists only during a repair.
  let record: RecordFile
  /// `RepairHistory`.
  let history: RecordFile
  /// `ScrubSchedule`.
  let scrub: RecordFile

  package init(dataDirectory: String) {
    let member = dataDirectory + "/member/"
    members = RecordFile(member + "MEMBERS")
    record = RecordFile(DataDirectory.repairFile(path: dataDirectory))
    history = RecordFile(member + "REPAIR-HISTORY")
    scrub = RecordFile(member + "SCRUB")
  }
}
