import Glibc
import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletMembership
import MartletProto
import MartletReplica
import MartletStorage
import Synchronization

/// Enforces the quota of `--quota-backend-bytes`: says, before a write is proposed, whether the store has room for it,
/// and raises the alarm NOSPACE when the store is full. `SpaceMonitor` disarms the alarm.
///
/// What counts is the space that live pairs take, and their history since the last compaction, but not the size of the
/// file. So deletes and compactions make room without a defragmentation.
final class StoreQuota: Sendable {
  /// Nil when there is no limit.
  let bytesMax: Int?
  /// Whether history is removed when its space is needed, so that only live pairs count.
  private let isHistoryDisposable: Bool
  private let statistics: StoreStatistics
  private let storage: TieredStorage
  private let leaseBytes = Atomic<Int>(0)
  private let isDiskFull = Atomic<Bool>(false)
  /// When the alarm may be proposed again, in nanoseconds of the monotonic clock.
  private let nextAlarm = Atomic<UInt64>(0)
  private let alarms: Mutex<SpaceAlarmPolicy>
  /// A file that is there from when the member raises its alarm until that is disarmed, so that the member knows after a
  /// restart whose alarm it is.
  private let markPath: String
  /// Whether that file exists. Held while the file is created or removed.
  private let hasMark: Mutex<Bool>
  private let published = Mutex<SpaceShortage?>(nil)

  /// How long to wait before an alarm that was not raised is proposed again.
  private static let alarmRetryNanoseconds: UInt64 = 500_000_000
  /// The alarm is raised only when this share of the quota is taken. Before, a write that does not fit is refused, and
  /// smaller ones go on.
  private static let alarmShare = 0.9

  /// `directory` is where the store's file lies.
  init(
    bytesMax: Int?,
    isHistoryDisposable: Bool,
    store: Store,
    storage: TieredStorage,
    directory: String
  ) {
    self.bytesMax = bytesMax
    self.isHistoryDisposable = isHistoryDisposable
    statistics = store.statistics
    self.storage = storage
    markPath = directory + "/quota-exceeded"
    let isMarked = access(markPath, F_OK) == 0
    hasMark = Mutex(isMarked)
    alarms = Mutex(SpaceAlarmPolicy(hasRaisedAlarm: isMarked))
  }

  /// The bytes that count towards the quota. Thread-safe.
  var bytesUsed: Int {
    let history = isHistoryDisposable ? 0 : statistics.historySpace
    // The first sum is an estimate, and the second includes what is being removed.
    return min(
      statistics.liveSpace + history + leaseBytes.load(ordering: .relaxed),
      storage.bytesInUse
    )
  }

  /// Why a write that adds `cost` bytes must be refused, or nil when there is room. A write that adds nothing is always
  /// admitted. Thread-safe.
  @inline(__always)
  func refusal(of cost: Int) -> RequestError? {
    guard cost > 0 else { return nil }
    if isDiskFull.load(ordering: .relaxed) { return .diskFull }
    guard let bytesMax, bytesUsed + cost > bytesMax else { return nil }
    return .noSpace
  }

  /// Whether so little is left that the alarm NOSPACE belongs there.
  var isFull: Bool {
    guard let bytesMax else { return false }
    let used = bytesUsed
    return Double(used) >= Double(bytesMax) * Self.alarmShare
      || used + WriteCost.pairOverheadBytes > bytesMax
  }

  /// Notes how many leases there are, which take space too.
  func note(leaseCount: Int) {
    leaseBytes.store(leaseCount * WriteCost.leaseBytes, ordering: .relaxed)
  }

  /// Notes whether the disk has no more room for the log or the store's file.
  func note(isDiskFull: Bool) {
    self.isDiskFull.store(isDiskFull, ordering: .relaxed)
  }

  /// What takes the space, while most of the quota is used.
  var shortage: SpaceShortage? { published.withLock { $0 } }

  func publish(_ shortage: SpaceShortage?) {
    published.withLock { $0 = shortage }
  }

  /// Proposes the alarm if the store is full, unless it is raised or was proposed just before.
  func raiseAlarm(_ member: MemberContext) {
    guard isFull, !Self.raisedAlarms(member).contains(member.memberID) else { return }
    let now = MonotonicTime.now.nanoseconds
    let next = nextAlarm.load(ordering: .relaxed)
    guard now >= next,
      nextAlarm.compareExchange(
        expected: next,
        desired: now + Self.alarmRetryNanoseconds,
        ordering: .relaxed
      ).exchanged
    else { return }
    member.logger.log(
      .overQuota,
      ["quota-size-bytes": .number(bytesMax ?? 0), "used-size-bytes": .number(bytesUsed)]
    )
    alarms.withLock { $0.noteProposal() }
    updateMark(member)
    Self.propose(.activate, for: member.memberID, member)
  }

  /// Records the alarms that the member has found at its start, apart from those of other members.
  func inheritAlarms(_ member: MemberContext) {
    let members = member.status.memberList
    let found = Self.raisedAlarms(member).filter { $0 == member.memberID || members[$0] == nil }
    let compacted = member.store.compactedRevision
    alarms.withLock { $0.inherit(found, compactedRevision: compacted) }
  }

  func noteDefragmentation() {
    alarms.withLock { $0.noteDefragmentation() }
  }

  /// Proposes to disarm the alarms that `SpaceAlarmPolicy` names. To be called regularly.
  func reviewAlarms(_ member: MemberContext) {
    let seen = SpaceAlarmPolicy.Observation(
      alarms: Self.raisedAlarms(member),
      isFull: isFull,
      hasLeader: member.status.hasLeader,
      compactedRevision: member.store.compactedRevision
    )
    let (obsolete, hasChanged) = alarms.withLock { alarms in
      let hadOwnAlarm = alarms.hasOwnAlarm
      let obsolete = alarms.review(seen, of: member.memberID)
      return (obsolete, alarms.hasOwnAlarm != hadOwnAlarm)
    }
    if hasChanged { updateMark(member) }
    for id in obsolete {
      member.logger.notice(
        "the store has room again: its alarm is disarmed",
        metadata: [
          "member-id": "\(id)", "quota-size-bytes": .number(bytesMax ?? 0),
          "used-size-bytes": .number(bytesUsed),
        ]
      )
      Self.propose(.deactivate, for: id, member)
    }
  }

  /// Creates or removes the mark, on a thread that may wait for the disk.
  private func updateMark(_ member: MemberContext) {
    member.readers.submit { [self] _ in
      hasMark.withLock { hasMark in
        let isWanted = alarms.withLock { $0.hasOwnAlarm }
        guard isWanted != hasMark else { return }
        if isWanted {
          let mark = open(markPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
          guard mark >= 0 else { return }
          close(mark)
        } else {
          unlink(markPath)
        }
        hasMark = isWanted
      }
    }
  }

  /// The members in whose names NOSPACE is raised.
  private static func raisedAlarms(_ member: MemberContext) -> Set<MemberID> {
    Set(member.status.alarms.list(.nospace).map(\.memberID))
  }

  private static func propose(
    _ action: Etcdserverpb.AlarmRequest.AlarmAction,
    for id: MemberID,
    _ member: MemberContext
  ) {
    let request = Etcdserverpb.AlarmRequest(action: action, memberID: id.rawValue, alarm: .nospace)
    member.local.proposeOwn(.alarm, request)
  }
}
