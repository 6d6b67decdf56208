import Glibc
import Logging
package import MartletBase
import MartletEvents
package import MartletLease
package import MartletMVCC
import MartletMemberFiles
import MartletMembership
package import MartletProto
package import MartletReplica
import MartletTelemetry
import MartletThreads
import Synchronization

/// Raises and disarms the NOSPACE alarm as `SpaceAlarmPolicy` decides, and warns before the quota or the memory is used up.
/// Thread-safe.
package final class SpaceMonitor: Sendable {
  /// The content of the last warning, for the metrics.
  package struct Shortage: Sendable {
    /// The prefixes whose keys take the most space, largest first.
    package var prefixes: [PrefixSpace]
    /// The revision at which a compaction frees enough space; nil when none does.
    package var compactTo: Revision?
  }

  private static let checkNanoseconds: UInt64 = 500_000_000
  /// The number of prefixes in a warning.
  private static let prefixesMax = 5

  private let member: LocalMember
  private let quota: StoreQuota
  private let store: Store
  private let leases: LeaseRegistry
  private let dataDirectory: String
  private let alarms: Mutex<SpaceAlarmPolicy>
  private let published = Mutex<Shortage?>(nil)
  private let compactedBeforeServing = Mutex<Revision?>(nil)
  /// Wakes the thread before its next check. Closed when the job is cancelled.
  private let wakeUps = Mailbox<Void>()

  package init(
    _ member: LocalMember,
    quota: StoreQuota,
    store: Store,
    leases: LeaseRegistry,
    dataDirectory: String
  ) {
    self.member = member
    self.quota = quota
    self.store = store
    self.leases = leases
    self.dataDirectory = dataDirectory
    alarms = Mutex(
      SpaceAlarmPolicy(hasRaisedAlarm: StateFile.quotaExceeded.exists(in: dataDirectory))
    )
  }

  /// Checks the store regularly until the task is cancelled. Call once.
  package func run() async {
    await BlockingWork.runJob(name: "martlet-quota", closing: wakeUps) { [self] in
      var warnings = SpaceWarnings()
      var memoryWarnings = SpaceWarnings()
      quota.observeOverflow { [self] in raiseAlarm() }
      defer { quota.observeOverflow(nil) }
      var hasMark = StateFile.quotaExceeded.exists(in: dataDirectory)
      repeat {
        quota.note(leaseCount: leases.count)
        if member.status.role.mayPropose { reviewAlarms() }
        updateMark(&hasMark)
        warnIfDue(&warnings)
        warnOfMemoryIfDue(&memoryWarnings)
      } while wakeUps.sleep(nanoseconds: Self.checkNanoseconds)
      updateMark(&hasMark)
    }
  }

  // MARK: The alarm

  /// Proposes the alarm if the store is full, unless it is raised or was just proposed. Never waits for the disk.
  package func raiseAlarm() {
    // A stopping member could no longer record that the alarm is its own. A non-voter rejects the writes of its own
    // clients, but must not stop those of others.
    guard quota.isFull, !member.isStopping, !member.status.current.isLearner,
      !raisedAlarms.contains(member.memberID),
      alarms.withLock({ $0.shouldPropose(now: MonotonicTime.now.nanoseconds) })
    else { return }
    if quota.isMemoryFull {
      member.logger.warning(
        "keys and leases fill \(filledMemory); raising the NOSPACE alarm",
        metadata: Self.fields(quota.memory)
      )
    } else {
      member.logger.log(.overQuota, sizeFields)
    }
    propose(.activate, for: member.memberID)
    wakeUps.post(())
  }

  /// Whether this member rejects writes for lack of space, also before its alarm is committed.
  package var rejectsWrites: Bool { alarms.withLock { $0.hasOwnAlarm } && quota.isFull }

  /// What follows etcd's text in the error of a rejected write; nil if the quota is the cause.
  package var refusalDetails: String? {
    quota.isMemoryFull ? "keys and leases fill \(filledMemory); see `martletctl status`" : nil
  }

  private var filledMemory: String {
    quota.memory.isFull ? "the member's memory" : "another member's memory"
  }

  package var report: Martletpb.SpaceReport {
    let memory: MemoryAccount = quota.memory
    return Martletpb.SpaceReport(
      liveBytes: Int64(store.statistics.liveSpace),
      historyBytes: Int64(store.statistics.historySpace),
      liveMemoryBytes: Int64(memory.liveBytes),
      historyMemoryBytes: Int64(memory.historyBytes),
      memoryBytesUsed: Int64(memory.bytesUsed),
      memoryBytesMax: Int64(memory.bytesMax),
      isMemoryFull: memory.isFull
    )
  }

  package func noteDefragmentation() {
    alarms.withLock { $0.noteDefragmentation() }
  }

  /// The members in whose names NOSPACE is raised.
  private var raisedAlarms: Set<MemberID> {
    Set(member.status.alarms.list(.nospace).map(\.memberID))
  }

  private var sizeFields: Logger.Metadata {
    ["quota-size-bytes": .number(quota.bytesMax ?? 0), "used-size-bytes": .number(quota.bytesUsed)]
  }

  private func reviewAlarms() {
    guard alarms.withLock({ $0.hasInherited }) else { return inheritAlarmsWhenUpToDate() }
    var seen = SpaceAlarmPolicy.Observation(
      alarms: raisedAlarms,
      isFull: quota.isFull,
      hasLeader: member.status.hasLeader,
      compactedRevision: store.compactedRevision
    )
    seen.removed = seen.alarms.filter(member.status.memberList.isRemoved)
    for id in alarms.withLock({ $0.review(seen, of: member.memberID) }) {
      var fields = sizeFields
      fields["member-id"] = "\(id)"
      member.logger.notice(
        "the store has free space again; disarming the NOSPACE alarm",
        metadata: fields
      )
      propose(.deactivate, for: id)
    }
  }

  /// Call it before clients are served, so that their first compaction counts as one after the start.
  package func willServe() {
    compactedBeforeServing.withLock { $0 = store.compactedRevision }
    if member.status.role.mayPropose { inheritAlarmsWhenUpToDate() }
  }

  /// Entries that were in the log at the start may raise or disarm alarms, and clients can be served before they are applied.
  private func inheritAlarmsWhenUpToDate() {
    member.replica.post(.whenUpToDate { [self] isCurrent in if isCurrent { inheritAlarms() } })
  }

  /// Records the alarms that the member found at its start, except those of other members.
  private func inheritAlarms() {
    let members = member.status.memberList
    let found = raisedAlarms.filter { $0 == member.memberID || members[$0] == nil }
    let compacted: Revision = compactedBeforeServing.withLock { $0 } ?? store.compactedRevision
    alarms.withLock { $0.inherit(found, compactedRevision: compacted) }
    wakeUps.post(())
  }

  private func propose(_ action: Etcdserverpb.AlarmRequest.AlarmAction, for id: MemberID) {
    let request = Etcdserverpb.AlarmRequest(action: action, memberID: id.rawValue, alarm: .nospace)
    member.proposeOwn(.alarm, request)
  }

  private func updateMark(_ hasMark: inout Bool) {
    guard alarms.withLock({ $0.hasOwnAlarm }) != hasMark else { return }
    if (try? StateFile.quotaExceeded.set(!hasMark, in: dataDirectory)) != nil { hasMark.toggle() }
  }

  // MARK: Warnings

  /// Nil unless most of the quota is used.
  package var shortage: Shortage? { published.withLock { $0 } }

  private func warnIfDue(_ warnings: inout SpaceWarnings) {
    guard let bytesMax = quota.bytesMax else {
      warnings = SpaceWarnings()
      return published.withLock { $0 = nil }
    }
    let before = warnings.reported
    if let level = warnings.newLevel(used: quota.bytesUsed, of: bytesMax) {
      warn(level, bytesMax)
    } else if warnings.reported < before {
      published.withLock { $0 = nil }
    }
  }

  private func warnOfMemoryIfDue(_ warnings: inout SpaceWarnings) {
    let memory: MemoryAccount = quota.memory
    guard memory.bytesMax > 0,
      let level = warnings.newLevel(used: memory.bytesUsed, of: memory.bytesMax)
    else { return }
    let advice: String =
      memory.bytesUsed - memory.liveBytes > memory.bytesUsed / 10
      ? "a compaction would free memory"
      : "nearly all of it is live data: delete keys, revoke leases or add memory"
    member.logger.warning(
      "keys and leases use \(level) % of the memory that they may take; \(advice)",
      metadata: Self.fields(memory)
    )
  }

  private static func fields(_ memory: MemoryAccount) -> Logger.Metadata {
    [
      "limit": "\(memory.bytesMax)", "live": "\(memory.liveBytes)",
      "history": "\(memory.historyBytes)", "reserved": "\(memory.bytesReserved)",
    ]
  }

  /// Logs the largest prefixes, and whether a compaction would help. Visits every key.
  private func warn(_ level: Int, _ bytesMax: Int) {
    let prefixes = Array(store.spaceByPrefix().prefix(Self.prefixesMax))
    let revision = SpaceWarnings.compactionAdvice(for: store, bytesMax: bytesMax)
    published.withLock { $0 = Shortage(prefixes: prefixes, compactTo: revision) }
    var metadata: Logger.Metadata = [
      "quota": "\(bytesMax)", "live": "\(store.statistics.liveSpace)",
      "history": "\(store.statistics.historySpace)",
      "prefixes": .array(
        prefixes.map { prefix in
          [
            "prefix": "\(String(decoding: prefix.prefix, as: UTF8.self))",
            "live": "\(prefix.live)", "history": "\(prefix.history)",
          ]
        }
      ),
    ]
    metadata["compactTo"] = revision.map { "\($0)" }
    let advice =
      revision == nil
      ? "nearly all of it is live data: delete keys or raise --quota-backend-bytes"
      : "a compaction would free space"
    member.logger.warning("the store uses \(level) % of its quota; \(advice)", metadata: metadata)
  }
}
