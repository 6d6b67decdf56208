import Logging
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletInjection
import MartletInternalProto
import MartletObjectStore
import MartletProto
import MartletRaft
import MartletReplica
import MartletThreads

/// The thread that uploads the log while this member leads, and otherwise learns how far the leader has uploaded it.
/// In both roles it releases the entries that the target has.
final class SegmentUploader {
  static let stepInterval = Duration.milliseconds(100)
  private static let retryIntervalMax = Duration.seconds(2)
  /// A proposal may be lost, and is then repeated.
  private static let proposalInterval = Duration.seconds(1)
  /// The entries that one call takes from the replica.
  static let readBytesMax = 1 << 20

  let member: any ArchiveHost
  let target: BackupTarget
  let progress: ArchiveProgress
  private var history: HistoryID?
  /// Whether the target has objects of another cluster in `history`, or this member is a copy.
  var hasDiverged = false
  /// The end of the last upload, and the term in which the stream began. Nil unless this member uploads.
  var cursor: (position: StreamPosition, term: Term)?
  /// The newest segment that a listing has shown, and the segments that this member has uploaded since.
  var known: BackupObject?
  var unlisted: [BackupObject] = []
  var lastListing: MonotonicTime?
  var nextMarkCheck = MonotonicTime.now
  /// The term in which this member has closed the history at a former target.
  var closedTerm: Term?
  private var fence: UploadFence
  private var nextUpload = MonotonicTime.now
  private var nextHeartbeat = MonotonicTime.now
  private var nextProposal = MonotonicTime.now

  init(member: any ArchiveHost, target: BackupTarget, progress: ArchiveProgress, fence: UploadFence)
  {
    self.fence = fence
    self.member = member
    self.target = target
    self.progress = progress
  }

  /// Runs until `wakeups` is closed.
  func run(_ wakeups: Mailbox<Void>) {
    var pause = Duration.zero
    while wakeups.sleep(nanoseconds: pause.wholeNanoseconds) {
      progress.update { $0.busySince = .now }
      do {
        if try step() { progress.noteSuccess(of: .segments) }
        pause = Self.stepInterval
      } catch is ReplicaUnavailable {
        pause = Self.stepInterval
      } catch {
        progress.update { $0.segmentError = error }
        if !wakeups.hasClosed { progress.noteFailure(of: .segments, "\(error)") }
        pause = min(max(pause * 2, Self.stepInterval), Self.retryIntervalMax)
      }
      progress.update { $0.busySince = nil }
    }
  }

  /// Returns whether it has used the target.
  private func step() throws -> Bool {
    var view: UploadView = try member.call(.uploadView())
    if InjectedBug.formerLeaderUploads.isOn, isStoppingWithLedger { view.isLeader = true }
    if view.history != history { switchHistory(to: view.history) }
    // A leader that stops uploads the rest of its own term: it may have no successor.
    let keepsStream = (member.isStopping || view.isLeader) && view.position.term == cursor?.term
    if !keepsStream || !view.isEnabled { endStream() }
    guard view.isEnabled, view.settingsVersion == progress.current.settingsVersion else {
      return false
    }
    guard let history, !hasDiverged else {
      if view.isLeader { proposeHistory(view) }
      return false
    }
    guard view.isLeader || cursor != nil else { return try follow(history, view) }
    let isResuming = cursor == nil
    if isResuming {
      guard try claim(history, view) else { return false }
      try requireKey()
      try resume(history, view)
    }
    return try advance(history, view) || isResuming
  }

  private var isStoppingWithLedger: Bool { member.isStopping && progress.current.ledger != nil }

  /// Throws if this member would add plain objects to an encrypted backup.
  private func requireKey() throws {
    if progress.current.keys.isEmpty, !InjectedBug.keylessLeaderUploads.isOn,
      member.status.backupRecord?.requiresKey(at: target.store.url) == true
    {
      throw MissingBackupKey()
    }
  }

  // MARK: Histories

  private func switchHistory(to new: HistoryID?) {
    endStream()
    history = new
    hasDiverged = false
    known = nil
    lastListing = nil
    progress.update {
      $0.history = new
      $0.backedUp = .zero
      $0.inherited = nil
    }
    member.logger.info("using the backup's history", metadata: ["url": "\(target.url(of: new))"])
  }

  private func proposeHistory(_ view: UploadView) {
    guard .now >= nextProposal else { return }
    nextProposal = .after(Self.proposalInterval)
    // A copy does not use its original's URL until an operator sets it again.
    let inheritsURL: Bool = history.flatMap { binding($0, view) } != nil
    let request = Etcdserverpb.BeginHistoryRequest(
      id: HistoryID.random().rawValue,
      previousID: history?.rawValue ?? 0,
      isRecovery: inheritsURL && standing(view) != .original
    )
    member.propose(.beginHistory, request)
  }

  func endStream() {
    guard cursor != nil else { return }
    cursor = nil
    unlisted = []
    progress.endStream()
  }

  // MARK: Uploads

  /// Uploads a segment if one is due. Returns whether it has used the target.
  private func advance(_ history: HistoryID, _ view: UploadView) throws -> Bool {
    guard let (start, term) = cursor else { return false }
    let isDue =
      view.position.index > start.index
      && (isUploadDue(scheduledAt: nextUpload) || member.isStopping)
    if isDue, try member.call(.firstWithEntries(of: [start])) == nil {
      try restartAfterGap(history, view)
      return false
    }
    try checkMark(history, view, isUrgent: isDue)
    if view.isLeader {
      try bind(history, view)
      proposeHeartbeat(history, view, uploaded: start.index)
    }
    let isChecked = try checkListingIfDue(history, willUpload: isDue)
    guard isDue, cursor != nil else { return isChecked }
    let uploadAfter = MonotonicTime.after(target.uploadInterval)
    // The replica has advanced since the beginning of the step.
    let plan = try member.call(.segmentEnd(after: start.index, within: fence, term: term))
    guard plan.view.isEnabled, plan.view.history == history else { return isChecked }
    let verdict = fence.verdict(on: plan.end, term: term)
    if verdict == .tooEarly { member.proposeMarker(in: history) }
    guard verdict == .permitted else { return false }
    let description = ObjectDescription(
      start: start,
      end: plan.end,
      level: plan.view.level,
      clusterID: member.clusterID
    )
    guard let segment = try upload(description, after: start.index, to: history) else {
      return isChecked
    }
    if plan.end.index == plan.view.position.index { nextUpload = uploadAfter }
    cursor?.position = plan.end
    nextHeartbeat = .after(BackupHeartbeat.interval)
    unlisted.append(segment)
    progress.noteUploaded(segment, end: plan.end)
    return true
  }

  private func proposeHeartbeat(_ history: HistoryID, _ view: UploadView, uploaded: LogIndex) {
    guard view.position.index == uploaded, .now >= nextHeartbeat else {
      return
    }
    nextHeartbeat = .after(Self.proposalInterval)
    member.proposeMarker(in: history)
  }

  /// Returns nil if the entries leave the replica's memory meanwhile.
  private func upload(
    _ description: ObjectDescription,
    after start: LogIndex,
    to history: HistoryID
  ) throws -> BackupObject? {
    // The key is taken after the end is chosen, so that a base snapshot with a new key is followed by no older one.
    let writer = try ObjectWriter(
      description,
      of: history,
      key: progress.current.keys.first,
      in: target.store
    )
    let end = description.end.index
    var written = start
    while written < end {
      let entries = try member.call(
        .appliedEntries(after: written, through: end, bytesMax: Self.readBytesMax)
      )
      guard let entries, let last = entries.last else { return nil }
      try writer.append(entries: entries)
      written = last.index
      progress.update { $0.busySince = .now }
    }
    fence.exclude(through: end)
    do {
      return try writer.finish()
    } catch {
      if member.status.replica.applied <= end { member.proposeMarker(in: history) }
      throw error
    }
  }

  private func restartAfterGap(_ history: HistoryID, _ view: UploadView) throws {
    if progress.current.stream?.coverage != .needsBase {
      noteGap(
        "the entries that wait for their upload have exceeded --backup-buffer-bytes, or the disk is short of space"
      )
    }
    cursor?.position = view.position
    progress.beginStream(of: history, term: view.position.term, at: view.position, .needsBase)
    try release(through: view.position.index)
  }

  func noteGap(_ cause: String) {
    progress.update { $0.counters.gaps += 1 }
    member.logger.warning(
      "the backup has a gap: later changes can be restored once a new base snapshot is uploaded",
      metadata: ["cause": "\(cause)", "url": "\(target.url(of: history))"]
    )
  }

  func release(through index: LogIndex) throws {
    while try !member.call(.releaseBackupHold(through: index)) {}
  }
}
