import MartletBase
import MartletBoltFile
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletReplica

/// The content of the data directory of a stopped etcd: the database, and the log that follows it.
///
/// The database has everything up to the entry `databaseIndex`. The log continues from there, with committed entries
/// and possibly, at its end, uncommitted ones.
struct EtcdState {
  /// Nil when the database is missing or empty, and the log has everything.
  let file: BoltFile?
  let content: EtcdContent
  let names: EtcdNames
  let databasePath: String
  let databaseIndex: LogIndex
  let release: EtcdRelease
  let log: EtcdLog
  let fold: EtcdLogFold
  let owner: LogMetadata
  /// Whether permissions or alarms have a part in applying the entries that the database lacks; see `EtcdReplay`.
  let needsReplay: Bool
  /// The last entry that Martlet's store is going to have, and the members as of there.
  let applied: LogMark
  let members: MemberTable
  /// The configuration entries that have no effect.
  let rejectedChanges: Set<LogIndex>
  /// Where Martlet's log begins. Some entries before `applied` stay in it for members that lack them.
  let base: (index: LogIndex, term: Term)
  /// Whether the v2 API was used, for keys or for users.
  let hasV2Keys: Bool

  /// How many entries before `applied` are kept at most, and how many bytes of them.
  static let olderEntriesMax: UInt64 = 5000
  private static let olderBytesMax = 32 << 20
  /// The peer URLs of the placeholder that `etcdutl backup` writes in place of the members.
  private static let backupPeerURLs = ["http://use-flag--force-new-cluster:2080"]

  /// Reads the directory `member/snap` and the log. See `EtcdTakeOver` for `newClusterPeerURLs`.
  ///
  /// Throws `MigrationError`.
  init(
    dataDirectory: String,
    logDirectory: String,
    newClusterPeerURLs: [String]?,
    _ report: @escaping ProgressReport
  ) throws {
    log = try EtcdLog(directory: logDirectory)
    let input = try Self.input(in: dataDirectory, log, report)
    file = input.file
    content = input.content
    names = input.names
    fold = input.fold
    databasePath = input.path
    databaseIndex = input.applied
    release = input.release
    hasV2Keys = input.hasV2Entries || input.snapshot?.hasV2Keys ?? false

    func damage(_ reason: String) -> MigrationError { .file(path: logDirectory, reason: reason) }
    guard let owner = input.fold.owner else {
      throw damage("the log has no member ID")
    }
    self.owner = owner
    let (membership, isAlone) = try Self.membership(input, owner, newClusterPeerURLs, logDirectory)
    rejectedChanges = membership.rejected
    var index = input.applied
    // The entries that found a cluster are committed from the start, whether the database knows it or not.
    for (next, change) in input.changes where next == index + 1 {
      guard change.isFounding || membership.members(at: index).voters.isEmpty else { break }
      index = next
    }
    let last = input.fold.lastIndex
    let hasRules = input.content.isAuthEnabled || !input.content.alarms.isEmpty
    let needsReplay = last > index && (hasRules || input.lastRuleChange > index)
    self.needsReplay = needsReplay
    if needsReplay {
      let commit = min(max(input.fold.hardState.commit, index), last)
      index = membership.committed(from: commit, upTo: last, in: owner.memberID)
    }
    let members = membership.members(at: index)
    self.members = members
    guard !members.voters.isEmpty else {
      throw damage("neither the log nor the snapshot files contain a member list")
    }
    guard let term = input.term(at: index), last >= index else {
      throw damage(
        "the log has entries \(input.fold.firstIndex ?? .zero) to \(last), but the database "
          + "is at entry \(index): they belong to different members, or the end of the log is lost"
      )
    }
    applied = LogMark(index: index, term: term, confState: members.confState)
    let keepsOlder = !hasRules && !needsReplay && !isAlone
    base = (keepsOlder ? Self.olderBase(input, before: index) : nil) ?? (index, term)
  }

  /// Visits the entries after `index` in order, each once, without those that were overwritten.
  func forEachEntry(
    after index: LogIndex,
    phase: String,
    _ report: @escaping ProgressReport,
    _ visit: (EtcdEntry) throws -> Void
  ) throws {
    var last = index
    // Entries that overwrote others may precede the index in their segment's name.
    let start: LogIndex =
      fold.term(at: index + 1) == nil ? index : max(index, log.segments[0].firstIndex)
    try log.forEachRecord(from: start, phase: phase, report) { record in
      guard case .entry(let entry) = record, entry.index > last, fold.keeps(entry) else { return }
      last = entry.index
      try visit(entry)
    }
  }

  /// Chooses the database file as etcd does, and reads it with the log.
  private static func input(
    in dataDirectory: String,
    _ log: EtcdLog,
    _ report: @escaping ProgressReport
  ) throws -> EtcdRecoveryInput {
    let snapDirectory = "\(dataDirectory)/member/snap"
    let database = DataDirectory.etcdDatabase(path: dataDirectory)
    // After an earlier take-over, the database has another name.
    let path =
      DataDirectory.lacksEtcdDatabase(path: dataDirectory)
      ? DataDirectory.retiredEtcdDatabase(path: dataDirectory) : database
    let input = try EtcdRecoveryInput(path, snapDirectory, log, report)
    // After a restore, the first keys are only in the database, so even a whole log cannot replace it.
    let canCatchUp: Bool = input.fold.firstIndex == LogIndex(1) && input.applied > .zero
    guard input.fold.snapshot.index > input.applied, !canCatchUp else { return input }
    // A snapshot of the leader had been received, and had not replaced the database yet.
    let received = "\(snapDirectory)/\(Hex.encode(input.fold.snapshot.index.rawValue)).snap.db"
    guard try !EtcdRecoveryInput.isMissingOrEmpty(received) else {
      throw MigrationError.file(
        path: database,
        reason:
          "is missing, empty or older than etcd's snapshot at entry \(input.fold.snapshot.index)"
      )
    }
    return try EtcdRecoveryInput(received, snapDirectory, log, report)
  }

  /// `isAlone` says that the members in the files were replaced by their owner.
  private static func membership(
    _ input: EtcdRecoveryInput,
    _ owner: LogMetadata,
    _ newClusterPeerURLs: [String]?,
    _ path: String
  ) throws(MigrationError) -> (EtcdMembership, isAlone: Bool) {
    var membership = try EtcdMembership(input.snapshot, of: owner.clusterID, path: path)
    try membership.apply(input.changes, input.content, max(input.release, input.loggedRelease))
    let members = membership.members(at: input.fold.lastIndex)
    guard members[owner.memberID] == nil, !members.isRemoved(owner.memberID) else {
      return (membership, false)
    }
    if let newClusterPeerURLs {
      let member = Member(id: owner.memberID, peerURLs: newClusterPeerURLs, isLearner: false)
      return (try EtcdMembership(alone: member, of: owner.clusterID, path: path), true)
    }
    if input.applied > .zero, members.members.allSatisfy({ $0.peerURLs == backupPeerURLs }) {
      throw .flags(
        "\(path) names no members, as in the output of `etcdutl backup`: start martlet on the "
          + "directory once with --force-new-cluster"
      )
    }
    return (membership, false)
  }

  /// The entry after which older entries can be kept. They must have their effect without any check, since the state
  /// that they were checked against is gone. A member that lacks others gets a snapshot.
  private static func olderBase(
    _ input: EtcdRecoveryInput,
    before applied: LogIndex
  ) -> (index: LogIndex, term: Term)? {
    guard input.olderBytes <= olderBytesMax else { return nil }
    let older = max(
      LogIndex(applied.rawValue - min(applied.rawValue, olderEntriesMax)),
      input.lastRuleChange,
      input.lastLearner
    )
    let first = input.fold.firstIndex ?? applied
    if first == LogIndex(1), older == .zero { return (.zero, .zero) }
    let index = max(first, older)
    guard index < applied, let term = input.term(at: index) else { return nil }
    return (index, term)
  }
}

extension EtcdRecoveryInput {
  fileprivate func term(at index: LogIndex) -> Term? {
    fold.term(at: index) ?? (snapshot?.index == index ? snapshot?.term : nil)
  }
}
