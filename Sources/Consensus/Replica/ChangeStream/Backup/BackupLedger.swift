package import MartletBase
package import MartletInternalProto
package import MartletProto

/// Decides how far a backup is trusted: when it is verified, when it needs a new base snapshot, and what may be pruned.
///
/// A leader continues the record of its predecessor (`ReplicatedTables.backup`), and commits its changes.
package struct BackupLedger: Sendable {
  package enum Reason: String, Sendable {
    case first = "it has not been verified yet"
    case doubt = "it has a new base snapshot that replaces unusable objects"
    case age = "the last verification is old"
    case pruning = "expired objects can be deleted only then"
  }

  private static let doubtBytesMax = 1024
  private static let baseDelayMax = Duration.seconds(3600)
  /// A verification that lies further in the future was recorded with a wrong clock.
  private static let clockSkewMax = Duration.seconds(60)

  package private(set) var record: Martletpb.BackupRecord

  /// Begins the ledger of a term. `key` is the fingerprint of the leader's key, and `position` its current state.
  package init(
    continuing stored: Martletpb.BackupRecord?,
    history: HistoryID,
    url: String,
    key: UInt64,
    at position: StreamPosition
  ) {
    record =
      stored.flatMap { $0.describes(history, at: url) ? $0 : nil }
      ?? Martletpb.BackupRecord(history: history.rawValue, url: url, keyFingerprint: key)
    record.term = position.term.rawValue
    // The target may have been replaced while it was not in use.
    if record.isClosed {
      record.isClosed = false
      record.targetMark = 0
      record.verified = nil
    }
    noteKey(key, at: position.index)
    noteAlarms(in: stored)
  }

  package var term: Term { Term(record.term) }

  // MARK: Events

  /// Binds the history to the target that has this mark, and to its writer; see `WriterStanding`.
  package mutating func bind(targetMark: UInt64, writer: Martletpb.BackupWriter?) {
    record.targetMark = targetMark
    record.writer = writer
  }

  /// Distrusts the base snapshots from before the last CORRUPT alarm in the committed record.
  package mutating func noteAlarms(in stored: Martletpb.BackupRecord?) {
    record.suspectIndex = stored?.suspectIndex ?? 0
    guard record.suspectIndex > max(record.doubtIndex, record.verified?.baseIndex ?? 0) else {
      return
    }
    noteDoubt("a member has had wrong data", through: LogIndex(record.suspectIndex))
  }

  /// Notes the last index in the target's listing. `applied` is the leader's.
  package mutating func noteListed(through end: LogIndex, applied: LogIndex) {
    guard end.rawValue < record.verified?.position?.index ?? 0 else { return }
    noteDoubt("the target lacks verified objects, and may be an older copy", through: applied)
  }

  /// Notes the key of the objects after `index`.
  package mutating func noteKey(_ fingerprint: UInt64, at index: LogIndex) {
    guard fingerprint != record.keyFingerprint else { return }
    record.keyFingerprint = fingerprint
    noteDoubt("its key has changed", through: index)
  }

  /// Notes that the objects through `index` do not suffice for a restore. The cause of a failed verification is kept.
  package mutating func noteDoubt(_ cause: String, through index: LogIndex) {
    if record.failures == 0 { setDoubt(cause) }
    record.doubtIndex = max(record.doubtIndex, index.rawValue)
  }

  /// Notes that the state at `index` could not be rebuilt.
  package mutating func noteFailure(_ cause: String, at index: LogIndex) {
    setDoubt(cause)
    record.doubtIndex = max(record.doubtIndex, index.rawValue)
    if record.failures < .max { record.failures += 1 }
  }

  /// Notes a success. It does not count if a doubt has arisen meanwhile that concerns its base snapshot.
  package mutating func noteVerified(_ result: Martletpb.BackupVerification) {
    guard !needsBase(after: LogIndex(result.baseIndex)) else { return }
    record.verified = result
    record.doubt = ""
    record.doubtIndex = 0
    record.failures = 0
  }

  private mutating func setDoubt(_ cause: String) {
    record.doubt = String(decoding: cause.utf8.prefix(Self.doubtBytesMax), as: UTF8.self)
  }

  // MARK: Decisions

  /// Whether a doubt can end only with a later base snapshot than the one at `newest`.
  package func needsBase(after newest: LogIndex) -> Bool {
    !record.doubt.isEmpty && newest.rawValue <= record.doubtIndex
  }

  /// The least time between two base snapshots. It grows while the target damages each of them.
  package var baseDelay: Duration {
    guard record.failures > 1 else { return .zero }
    return min(.seconds(1 << Int(min(record.failures - 1, 20))), Self.baseDelayMax)
  }

  /// Why a verification that begins with the base snapshot at `base` is due; nil if none is.
  ///
  /// `oldestNeeded` is the base snapshot before which objects have expired. An interval of 0 disables verification,
  /// except to end a doubt.
  package func reasonToVerify(
    base: LogIndex,
    oldestNeeded: LogIndex?,
    interval: Duration,
    now: Timestamp
  ) -> Reason? {
    guard record.doubt.isEmpty else { return needsBase(after: base) ? nil : .doubt }
    guard interval > .zero else { return nil }
    guard let verified = record.verified else { return .first }
    let age = verified.age(at: now)
    if age >= interval || age < .zero - Self.clockSkewMax { return .age }
    return min(oldestNeeded ?? .zero, base).rawValue > verified.baseIndex ? .pruning : nil
  }

  /// The base snapshot before which objects may be deleted: at most `oldestNeeded`, and at most the verified one. Nil if
  /// nothing may be deleted. `bases` are the listed ones, ascending, and the last must begin intact.
  package func pruningLimit(oldestNeeded: LogIndex, bases: [LogIndex]) -> LogIndex? {
    guard record.failures == 0, let verified = record.verified.map({ LogIndex($0.baseIndex) }),
      bases.contains(verified),
      // A full target causes a gap, and then has no space for a base snapshot unless pruning continues.
      record.doubt.isEmpty || bases.last == verified
    else { return nil }
    return min(oldestNeeded, verified)
  }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    if record.isClosed { return "the ledger continues a closed history" }
    if record.doubt.isEmpty, record.failures > 0 || record.doubtIndex > 0 {
      return "a doubt has ended without a verification"
    }
    guard let base = record.verified?.baseIndex, let end = record.verified?.position?.index else {
      return nil
    }
    return base <= end ? nil : "the verified state precedes its base snapshot"
  }

  /// Whether the leader must propose its record, given the committed one.
  package func differs(from stored: Martletpb.BackupRecord?) -> Bool {
    var stored = stored
    stored?.term = record.term
    return stored != record
  }
}
