import Logging
import MartletBackupFormat
import MartletBase
import MartletObjectStore
import MartletRaft
package import MartletReplica
import MartletThreads

/// Polls one history of a backup, and hands its new objects to the replica. Confined to one thread.
///
/// A round applies all segments that continue the replica's state. Where they end at a gap or an unusable object, it
/// continues from a later base snapshot if there is one.
package struct BackupFollower {
  private let history: HistoryID
  private let installer: BaseInstaller
  private var source: StandbySource { installer.source }
  private var feed: ReplicaFeed { installer.feed }
  private var status: FollowerStatus { feed.status }
  private var logger: Logger { feed.member.logger }

  /// The base snapshots of the latest survey, and the index of the newest one in the survey before.
  private var bases: [BackupObject] = []
  private var earlierBaseIndex = LogIndex.zero
  private var nextSurvey = MonotonicTime.now
  private var nextSurveyOfOthers = MonotonicTime.now
  /// When the replica's revision last advanced. Heartbeats do not make the polling faster.
  private var lastAdvance = MonotonicTime.now
  /// Base snapshots that could not be installed, and when to download them again.
  private var failedBases: [LogIndex: (error: any Error, retryAt: MonotonicTime)] = [:]
  /// The latest index at which the replica's state was found to match the backup's.
  private var verifiedIndex = LogIndex.zero
  private var nextFailureLog = MonotonicTime.now
  private var loggedWarning: StandbyWarning?

  /// How long a base snapshot that is ahead of the replica waits for the segments that lead up to it.
  private static let segmentPatience = Duration.seconds(2)
  private static let failureLogInterval = Duration.seconds(60)
  /// A failed base snapshot is retried after this multiple of the time that the attempt took.
  private static let baseRetryFactor = 10

  package init(_ history: HistoryID, in source: StandbySource, feeding feed: ReplicaFeed) {
    self.history = history
    installer = BaseInstaller(source: source, feed: feed)
  }

  /// Returns when `status.wakeUps` is closed.
  package mutating func run() {
    var backoff = Backoff(min: source.schedule.interval, max: source.schedule.retryPauseMax)
    var pause: Duration
    repeat {
      status.update { $0.lastActivity = min($0.lastActivity, .now) }
      let before = status.current
      var failure: (any Error)?
      do {
        try status.checkActive()
        try runRound(isDraining: before.requestedDrain > before.finishedDrain)
        backoff.reset()
      } catch {
        failure = error
        nextSurvey = .now
      }
      if status.current.applied?.revision != before.applied?.revision { lastAdvance = .now }
      pause = failure == nil ? source.schedule.pause(idleTime: lastAdvance.age) : backoff.next()
      // A pause is not silence of the target.
      if failure == nil { status.update { $0.lastActivity = .after(pause) } }
      if failure is CancellationError || status.wakeUps.hasClosed { continue }
      report(failure.map { "\($0)" }, after: before)
    } while status.wakeUps.sleep(nanoseconds: pause.wholeNanoseconds)
  }

  private mutating func report(_ failure: String?, after before: FollowerStatus.State) {
    status.update {
      $0.failure = failure
      $0.finishedDrain = before.requestedDrain
      $0.isServable = $0.applied != nil
    }
    let applied = status.current.applied.map { "\(RestorePoint($0))" } ?? "nothing"
    let warning = StandbyWarning(status.current)
    if let warning, warning != loggedWarning {
      logger.warning("\(warning)", metadata: ["applied": "\(applied)"])
    }
    loggedWarning = warning
    guard let failure else {
      guard before.failure != nil else { return }
      return logger.notice("following the backup again", metadata: ["applied": "\(applied)"])
    }
    guard failure != before.failure || .now >= nextFailureLog else { return }
    nextFailureLog = .after(Self.failureLogInterval)
    logger.error(
      "cannot follow the backup; retrying",
      metadata: ["cause": "\(failure)", "applied": "\(applied)"]
    )
  }

  private mutating func runRound(isDraining: Bool) throws {
    var position = try feed.settle()
    try feed.notePrimaryState()
    // A restarted standby serves its data even if the target is down. A new one catches up first.
    if position.index > .zero { status.update { $0.isServable = true } }
    if isDraining {
      failedBases = [:]
      nextSurveyOfOthers = .now
    }
    if isDraining || .now >= nextSurvey { try survey() }
    while true {
      var obstacle: (any Error)?
      do {
        if position.index > .zero { try applySegments(after: position) }
      } catch {
        guard Self.isOfObject(error) else { throw error }
        obstacle = error
        try survey()
      }
      position = try feed.settle()
      try feed.notePrimaryState()
      // The revision never goes back, even if a copy of a member's old files has continued the history.
      let later = bases.filter {
        $0.end.index > position.index && $0.end.revision >= position.revision
      }
      // A base snapshot may appear just before the segments that lead up to it, which are cheaper.
      guard let newest = later.last,
        obstacle != nil || isDraining || position.index == .zero
          || newest.end.index <= earlierBaseIndex
      else {
        if !later.isEmpty { nextSurvey = min(nextSurvey, .after(Self.segmentPatience)) }
        if let obstacle { throw obstacle }
        if position.index == .zero { throw BackupError.noBackup(url: source.url(of: history)) }
        return
      }
      if let obstacle, failedBases[newest.end.index] == nil {
        logger.warning("continuing from a later base snapshot", metadata: ["cause": "\(obstacle)"])
      }
      try installNewest(of: later)
      position = try feed.settle()
      verifiedIndex = position.index
    }
  }

  /// Whether the error concerns one object, so that others may still be usable.
  private static func isOfObject(_ error: any Error) -> Bool {
    if case StandbyError.gap = error { return true }
    let kind = (error as? ObjectStoreError)?.kind
    return error is BackupError || kind == .missing || kind == .archived
  }

  // MARK: Segments

  private mutating func applySegments(after position: StreamPosition) throws {
    // The listing includes the segment that ends at `position`.
    var point = RestorePoint(position)
    point.index = point.index - 1
    var closedAt = LogIndex.zero
    let listed = try source.store.backupObjects(
      in: BackupObject.logFolder(history),
      after: BackupObject.segmentName(of: history, after: point)
    ) { closedAt = max(closedAt, ClosingEntry($0, of: history)?.index ?? .zero) }
    let catalog = BackupCatalog(history, objects: listed)
    let ends = [catalog.segments.last?.end, bases.last?.end].compactMap { $0 }
    guard let end = ends.max(by: { $0.index < $1.index }) else {
      throw BackupError.noBackup(url: source.url(of: history))
    }
    let monotonic = Duration.nanoseconds(MonotonicTime.now.nanoseconds)
    status.update {
      $0.available = end
      $0.closedAt = closedAt
      $0.listedAt = .now
      $0.lastActivity = .now
      $0.heartbeat.noteListing(endingAt: end.index, time: end.time, now: .now, monotonic: monotonic)
    }
    try verify(position, in: catalog)
    let chain = catalog.chain(after: position.index)
    if !chain.isEmpty { try apply(chain, after: position.index) }
    let reached = chain.last?.end ?? RestorePoint(position)
    if catalog.segments.last?.end.index ?? .zero > reached.index {
      throw StandbyError.gap(after: reached)
    }
  }

  /// Repeats the comparison at the end of the last applied segment, so that neither a retry nor a restart hides a
  /// difference.
  private mutating func verify(_ position: StreamPosition, in catalog: BackupCatalog) throws {
    guard verifiedIndex != position.index,
      let segment = catalog.segments.first(where: { $0.end.index == position.index })
    else { return }
    let description: ObjectDescription
    do {
      description = try source.description(of: segment)
    } catch {
      // The next segment describes the same state.
      guard Self.isOfObject(error) else { throw error }
      return
    }
    try Checkpoint(position: description.end, object: segment).verify(position)
    verifiedIndex = position.index
  }

  private mutating func apply(_ chain: [BackupObject], after index: LogIndex) throws {
    let reader = try SegmentReader(
      chain,
      after: index,
      from: source.store,
      keys: source.keys(),
      memory: source.memory,
      requiresEncryption: feed.member.requiresEncryption
    )
    var unappliedBytes = 0
    while let step = try reader.next(whileWaiting: status.checkActive) {
      status.noteActivity()
      switch step {
      case .entries(let entries):
        do {
          try feed.append(entries)
        } catch is RaftError {
          let name = reader.segment?.name ?? ""
          throw BackupError.damaged(object: name, reason: "its entries do not continue the log")
        }
        unappliedBytes += entries.reduce(0) { $0 + $1.size }
        guard unappliedBytes >= source.memory.standbyUnappliedBytesMax else { continue }
        try feed.settle()
      case .checkpoint(let checkpoint):
        try checkpoint.verify(try feed.settle())
        verifiedIndex = checkpoint.position.index
      }
      unappliedBytes = 0
    }
  }

  // MARK: Base snapshots and other histories

  /// Installs the newest usable one of `candidates`, or throws the error of the newest.
  private mutating func installNewest(of candidates: [BackupObject]) throws {
    var firstError: (any Error)?
    for base in candidates.reversed() {
      let index = base.end.index
      let begin = MonotonicTime.now
      if failedBases[index]?.retryAt ?? begin <= begin {
        do {
          try installer.install(base)
          failedBases[index] = nil
          return
        } catch {
          if error is CancellationError || (error is ObjectStoreError && !Self.isOfObject(error)) {
            throw error
          }
          failedBases[index] = (error, .after(begin.age * Self.baseRetryFactor))
          if firstError == nil, base != candidates.first {
            logger.warning("trying an earlier base snapshot", metadata: ["cause": "\(error)"])
          }
        }
      }
      firstError = firstError ?? failedBases[index]?.error
    }
    if let firstError { throw firstError }
  }

  /// Lists the base snapshots of the followed history, and those of all histories if that is due.
  private mutating func survey() throws {
    let includesOthers = .now >= nextSurveyOfOthers
    let all = try includesOthers ? source.basesByHistory() : [source.bases(of: history)]
    if .now >= nextSurvey { earlierBaseIndex = bases.last?.end.index ?? .zero }
    nextSurvey = .after(source.schedule.surveyInterval(historyCount: 1))
    bases = all.first { $0.first?.history == history } ?? []
    let listed = Set(bases.map(\.end.index))
    failedBases = failedBases.filter { listed.contains($0.key) }
    guard includesOthers else { return status.noteActivity() }
    let state = status.current
    // Another history can be judged only when the end of this one is known.
    if state.available != nil {
      nextSurveyOfOthers = .after(source.schedule.surveyInterval(historyCount: all.count))
    }
    let end = max(state.available?.time ?? .unknown, state.applied?.time ?? .unknown)
    // Two clusters may share a URL. The other one's history counts as newer only if it begins after the end of this one.
    let newer = all.compactMap(\.first).filter { $0.history != history && $0.end.time > end }
      .max { $0.end.time < $1.end.time }
    let url = state.available == nil ? nil : newer.map { source.url(of: $0.history) }
    status.update {
      $0.newerHistory = url
      $0.lastActivity = .now
    }
  }
}
