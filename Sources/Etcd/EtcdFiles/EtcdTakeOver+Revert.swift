import MartletBase
import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletRepair

extension EtcdTakeOver {
  private static let otherWay: String =
    "use `martletutl migrate to-etcd`"

  /// Returns the directory to etcd. Throws `MigrationError` without a change if etcd would lack an entry or a vote of the member.
  /// After an interruption, either server can start.
  package func revert(_ report: @escaping ProgressReport) throws {
    guard StateFile.identity.exists(in: dataDirectory), StateFile.etcd.exists(in: dataDirectory)
    else {
      throw MigrationError.file(
        path: dataDirectory,
        reason: "not a data directory that was taken over from etcd"
      )
    }
    let directory = try DataDirectory.openChecked(path: dataDirectory, logPath: logDirectory)
    guard EtcdLog.exists(in: etcdLog) else {
      throw MigrationError.file(
        path: etcdLog,
        reason: "contains no log of etcd; check --wal-dir. If it was deleted, \(Self.otherWay)"
      )
    }
    let state = try read(report).state
    let steps = RepairSteps(directory)
    let log: LogRemains = SegmentedLog.remains(
      directory: directory.logPath,
      files: PosixFileSystem(),
      key: try directory.readDataKey(with: keyring),
      discardsTornTail: true
    )
    guard state.owner.memberID == directory.identity?.memberID,
      state.owner.clusterID == directory.identity?.clusterID
    else {
      throw MigrationError.file(path: etcdLog, reason: "belongs to another member; check --wal-dir")
    }
    guard !steps.files.restrictsMember, state.covers(log) else {
      throw MigrationError.file(
        path: dataDirectory,
        reason:
          "this member has taken part in a Martlet cluster, so etcd's files may lack acknowledged writes. To return "
          + "to etcd, \(Self.otherWay)"
      )
    }
    let database: String = DataDirectory.etcdDatabase(path: dataDirectory)
    let retired: String = DataDirectory.retiredEtcdDatabase(path: dataDirectory)
    StoreLink(dataDirectory: dataDirectory).removePlaceholder()
    if StoreLink(dataDirectory: dataDirectory).exists || !Files.isTaken(database) {
      try Files.exists(retired) ? Files.move(retired, to: database) : RecordFile(database).remove()
      try Files.syncDirectory(Files.parent(of: database))
    }
    for file in [StateFile.members, .place, .scrub, .identity] {
      try RecordFile(file.path(in: dataDirectory)).remove()
    }
    try StoreLink(dataDirectory: dataDirectory).markOnly(nil)
    steps.setAside.releaseReserves()
    try Self.clear(directory)
    directory.abandonTakeOver()
  }
}

extension EtcdState {
  /// Whether etcd's log has every entry of the member's, and every vote that it has given to another member.
  fileprivate func covers(_ log: LogRemains) -> Bool {
    let last = LogRemains.Position(
      term: fold.term(at: fold.lastIndex) ?? applied.term,
      index: fold.lastIndex
    )
    let isSameVote: Bool = log.term == fold.hardState.term && log.vote == fold.hardState.vote
    return log.last == last
      && (isSameVote || log.vote == MemberID.none || log.vote == owner.memberID)
  }
}
