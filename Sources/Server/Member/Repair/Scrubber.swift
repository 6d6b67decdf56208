import Logging
import MartletBase
import MartletLog
import MartletMemberFiles
package import MartletRepair
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Reads and verifies all of a member's files, periodically and on request, and reports damage for repair. Thread-safe.
package final class Scrubber: Sendable {
  package enum Outcome: Sendable {
    case intact(bytes: Int)
    case damaged(Damage)
    case cancelled
    /// The files could not be read, for a reason other than damage.
    case failed(String)
  }

  private let member: LocalMember
  private let directory: DataDirectory
  private let store: LMDBStorage
  private let log: LogScrubber<PosixFileSystem>
  private let stored: Mutex<ScrubSchedule>
  /// Serializes writes of the schedule's file. Readers of `stored` do not wait for them.
  private let saving = Mutex(())
  private let requestCount = Atomic<Int>(0)
  private let wakeUps = Mailbox<Void>()

  /// The store cancels a scrub that keeps too many of its pages in use, or whose file it replaces.
  private static let attemptsMax = 5
  /// A scrub that did not complete is repeated after this part of the interval.
  private static let retryShare = 1.0 / 24
  private static let sleepSecondsMax = 365.0 * 24 * 3600

  package init(_ member: LocalMember, _ files: MemberFiles) {
    self.member = member
    directory = files.directory
    store = files.base
    log = files.logScrubber
    var schedule = ScrubSchedule(member.bookkeeper.files.scrub.read(), now: Self.now)
    if store.hasSkippedRecords { schedule.expire() }
    stored = Mutex(schedule)
  }

  package var schedule: ScrubSchedule { stored.withLock { $0 } }

  /// Whether a scrub that a client has requested has not responded yet.
  package var hasRequests: Bool { requestCount.load(ordering: .acquiring) > 0 }

  /// Scrubs at full speed on the calling thread, and passes the outcome to `respond`.
  package func scrubNow(isCancelled: () -> Bool, _ respond: (Outcome) -> Void) {
    requestCount.add(1, ordering: .acquiringAndReleasing)
    defer { requestCount.subtract(1, ordering: .releasing) }
    let outcome: Outcome = scrub { _ in !isCancelled() && !member.isStopping }
    // Another reader may have found the damage first, and thereby stopped the member.
    guard case .cancelled = outcome, let damage = member.status.integrity.damage else {
      return respond(outcome)
    }
    respond(.damaged(damage))
  }

  /// The background job.
  package func run(every interval: Duration) async {
    let interval = interval / .seconds(1)
    await BlockingWork.runJob(name: "martlet-scrub", closing: wakeUps) { [self] in
      // The first interval must not begin again at every start.
      save()
      while true {
        let before = schedule
        let wait = before.wait(interval: interval, jitter: .random(in: 0..<1), now: Self.now)
        guard sleep(seconds: wait) else { return }
        guard schedule == before, !member.status.integrity.isUntrusted else { continue }
        if case .intact = scrubSlowly() { continue }
        guard sleep(seconds: interval * Self.retryShare) else { return }
      }
    }
  }

  private static var now: Double { Double(SystemTime.wallNanoseconds) / 1e9 }

  private func sleep(seconds: Double) -> Bool {
    wakeUps.sleep(nanoseconds: UInt64(min(seconds, Self.sleepSecondsMax) * 1e9))
  }

  private func scrubSlowly() -> Outcome {
    var throttle = ScrubThrottle(now: MonotonicTime.now.nanoseconds)
    return scrub { bytes in
      let pause = throttle.pause(afterBytes: bytes, now: MonotonicTime.now.nanoseconds)
      return wakeUps.sleep(nanoseconds: pause)
    }
  }

  /// `pace` is called with the size of each part that was read, and returns false to cancel.
  private func scrub(pace: (_ bytes: Int) -> Bool) -> Outcome {
    let start = MonotonicTime.now
    do {
      guard let bytes = try verifyFiles(pace: pace) else { return .cancelled }
      stored.withLock { $0.noteScrub(ofBytes: bytes, at: Self.now) }
      save()
      member.logger.info(
        "scrub found no damage",
        metadata: ["bytes": .number(bytes), "took": .took(since: start)]
      )
      return .intact(bytes: bytes)
    } catch {
      guard let damage = Damage(error) else {
        member.logger.warning("scrub failed", metadata: ["cause": "\(error)"])
        return .failed("\(error)")
      }
      member.status.integrity.report(damage)
      return .damaged(damage)
    }
  }

  /// Returns the bytes that were verified; nil when `pace` has cancelled the scrub.
  private func verifyFiles(pace: (_ bytes: Int) -> Bool) throws -> Int? {
    member.bookkeeper.verify()
    guard try directory.currentIdentity() != nil else {
      throw DataDirectoryError.identityMissing(directory.path)
    }
    if try directory.repairDataKeyFile() {
      member.logger.warning(
        "rewrote the damaged file of the data key",
        metadata: ["path": "\(directory.dataKeyFile)"]
      )
    }
    let logBytes: Int
    do throws(LogError) {
      logBytes = try log.scrub(pace: pace)
    } catch {
      guard error == .cancelled else { throw error }
      return nil
    }
    var attempt = 1
    while true {
      do throws(StorageError) {
        return try logBytes + store.scrub(pace: pace)
      } catch {
        guard error == .cancelled else { throw error }
        guard pace(0) else { return nil }
        guard attempt < Self.attemptsMax else { throw error }
        attempt += 1
      }
    }
  }

  private func save() {
    // After a failure, the next start only scrubs earlier than necessary.
    saving.withLock { _ in _ = try? member.bookkeeper.files.scrub.write(schedule.fields) }
  }
}
