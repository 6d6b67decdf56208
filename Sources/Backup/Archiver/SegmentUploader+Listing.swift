import Logging
import MartletBackupFormat
import MartletBase
import MartletInjection
import MartletInternalProto
import MartletObjectStore
import MartletProto
import MartletRaft
import MartletReplica
import MartletThreads

// Compares the target's objects with the member's log.
//
// A copy of a data directory has the history of its original, but commits other entries. So the leader examines every
// object at the end of the history that it has not uploaded itself. Those of an earlier or a deposed leader match its
// log, because they contain only committed entries. The entries of the last segment stay in the log for this purpose.
extension SegmentUploader {
  private enum Finding {
    case own(BackupTarget.Ending)
    case unreadable(BackupError)
    case foreign
  }

  private static let checkedObjectsMax = 1000
  /// How many of the segments that others have uploaded are read at one check.
  private static let examinedObjectsMax = 4
  /// How often a follower lists the target: ordinarily, after a failure, and while it holds many entries or is a
  /// leader that waits for its predecessor.
  private static let pollIntervals = (
    usual: Duration.seconds(60), failing: Duration.seconds(5), full: Duration.seconds(1)
  )
  private static let followerBytesMax = 32 << 20

  // MARK: The leader

  /// Begins a stream at the end of the history, or at the current state if entries are missing in between.
  func resume(_ history: HistoryID, _ view: UploadView) throws {
    try checkMark(history, view, isUrgent: true)
    try checkUnmarkedDirectory(history, view)
    let newest = try target.newestObjects(of: history, known: known, clock: view.position.time)
    lastListing = .now
    if !InjectedBug.gapNotFilled.isOn {
      try backfill(afterSegment: newest.segment, base: newest.base)
    }
    var ends: [StreamPosition] = []
    var damage: BackupError?
    var hasOtherKey = false
    for object in [newest.segment, newest.base].compactMap(\.self) {
      switch try examine(object) {
      case .own(let ending):
        let end = ending.position
        // A successor has uploaded it during a slow listing.
        guard end.term <= view.position.term else { throw ReplicaUnavailable() }
        if end.index >= newest.segment?.end.index ?? .zero { ends.append(end) }
        if end.index >= newest.base?.end.index ?? .zero {
          hasOtherKey = hasOtherKey || ending.keyFingerprint != progress.current.keyFingerprint
        }
      case .unreadable(.keyRequired) where !InjectedBug.keylessLeaderUploads.isOn:
        throw MissingBackupKey()
      case .unreadable(.wrongKey):
        if object.end.index >= newest.segment?.end.index ?? .zero {
          ends.append(object.end.position)
        }
        hasOtherKey = hasOtherKey || object.end.index >= newest.base?.end.index ?? .zero
      case .unreadable(let error): damage = damage ?? error
      case .foreign: return diverge(at: object)
      }
    }
    let start = try member.call(.firstWithEntries(of: ends))
    if start == nil, newest.base != nil {
      noteGap(damage?.description ?? "the log no longer has the entries after the last upload")
    }
    progress.openLedger(
      continuing: member.status.backupRecord,
      history: history,
      url: target.store.url,
      at: view.position
    )
    let end: LogIndex = max(newest.base?.end.index ?? .zero, newest.segment?.end.index ?? .zero)
    progress.update { $0.ledger?.noteListed(through: end, applied: view.position.index) }
    if hasOtherKey {
      progress.update { $0.ledger?.noteDoubt("its key has changed", through: view.position.index) }
    }
    try bind(history, view)
    let inherited: InheritedLag = try lag(after: start ?? view.position, view)
    known = newest.segment
    cursor = (start ?? view.position, view.position.term)
    progress.beginStream(
      of: history,
      term: view.position.term,
      at: start ?? view.position,
      start == nil ? .needsBase : .assumed
    )
    progress.update { $0.inherited = inherited }
  }

  private func lag(after end: StreamPosition, _ view: UploadView) throws -> InheritedLag {
    let entries: [Entry]? = try member.call(
      .appliedEntries(after: end.index, through: view.position.index, bytesMax: Self.readBytesMax)
    )
    return InheritedLag(
      from: end,
      to: view.position,
      entries: entries ?? [],
      clock: .now,
      now: MonotonicTime.now.nanoseconds
    )
  }

  /// Lists the end of the history, to find segments of others and to notice that its own were deleted. Returns whether
  /// that was due.
  func checkListingIfDue(_ history: HistoryID, willUpload: Bool) throws -> Bool {
    let isOld = lastListing.map { $0.age >= listingInterval } ?? true
    let isWanted: Bool =
      willUpload || !unlisted.isEmpty || (known != nil && !target.location.isMetered)
    guard (isOld && isWanted) || progress.current.isFailing(.segments)
    else { return false }
    let own = (known.map { [$0] } ?? []) + unlisted
    let listed = try target.segments(
      of: history,
      after: known?.end.justBefore,
      countMax: Self.checkedObjectsMax
    )
    let ownNames = Set(own.map(\.name))
    for object in listed.filter({ !ownNames.contains($0.name) }).suffix(Self.examinedObjectsMax) {
      guard case .foreign = try examine(object) else { continue }
      diverge(at: object)
      return true
    }
    // Without a known segment, only the audit can tell whether the target was emptied.
    if try known == nil || !ownNames.isSubset(of: target.adding(own, to: listed).map(\.name)) {
      progress.requestAudit()
    }
    known = own.last
    unlisted = []
    lastListing = .now
    if let known { try release(through: known.start) }
    return true
  }

  private func examine(_ object: BackupObject) throws -> Finding {
    if object.end.index > member.status.replica.applied {
      // A newer leader may have uploaded it. Its entries were committed before the listing, so they are applied then.
      try member.catchUp()
      if try member.call(.position()).index < object.end.index { return .foreign }
    }
    do {
      let ending = try target.ending(of: object)
      let isForeign = try member.call(.contradicts(ending.position, entries: ending.entries))
      return isForeign ? .foreign : .own(ending)
    } catch let error as BackupError {
      // A member without a key must not begin a plain history beside the encrypted one.
      if case .keyRequired = error { return .unreadable(error) }
      let end = object.end
      let isForeign = try member.call(
        .contradicts(index: end.index, revision: end.revision, time: end.time)
      )
      return isForeign ? .foreign : .unreadable(error)
    }
  }

  private func diverge(at object: BackupObject) {
    hasDiverged = true
    endStream()
    member.logger.warning(
      """
      the backup contains changes that this cluster has not made; beginning a new history. The data \
      directory may have been copied or rolled back
      """,
      metadata: ["object": "\(object.name)", "url": "\(target.url(of: nil))"]
    )
  }

  // MARK: A follower

  /// Releases the entries that the leader has uploaded. Returns whether it has used the target.
  func follow(_ history: HistoryID, _ view: UploadView) throws -> Bool {
    try checkMark(history, view, isUrgent: false)
    let state = progress.current
    var interval = Self.pollIntervals.usual
    if state.isFailing(.segments) {
      interval = Self.pollIntervals.failing
    } else if view.position.index <= state.backedUp {
      return false
    } else if view.isLeader || view.heldBytes > min(target.bufferBytes / 4, Self.followerBytesMax) {
      interval = Self.pollIntervals.full
    }
    guard lastListing?.age ?? interval >= interval else { return false }
    lastListing = .now
    // Before the listing, which must then include the verified objects.
    let verified: UInt64 = binding(history, view)?.verified?.position?.index ?? 0
    let newest = try target.newestObjects(of: history, known: known, clock: view.position.time)
    known = newest.segment
    let end = [newest.base, newest.segment].compactMap { $0?.end.index }.max()
    progress.update { $0.backedUp = end ?? .zero }
    if let known { try release(through: known.start) }
    let lag: Duration = progress.current.samples.lag(now: MonotonicTime.now.nanoseconds)
    guard end?.rawValue ?? 0 >= verified, lag < BackupHeartbeat.silenceMax else {
      throw WrongTarget.stale(url: target.store.url)
    }
    return true
  }
}
