import Glibc
import Logging
import MartletStorage
import Synchronization

/// The thread that gives the disk back what deletes and compactions freed, so that nobody has to do it by hand. Free pages
/// of the store's file become holes. Where the file system has none, the file is rewritten when `DefragmentationPolicy`
/// says so.
final class AutoDefragmenter: Sendable {
  private let mailbox = Mailbox<Void>()
  private let isStopping = CancellationFlag()
  private let thread: WorkerThread

  /// How often the sizes are looked at.
  private static let checkNanoseconds: UInt64 = 5_000_000_000

  /// When free pages are given back: earlier than by a rewrite, since it costs little.
  private static var holesPolicy: DefragmentationPolicy {
    var policy = DefragmentationPolicy()
    policy.wasteBytesMin = 16 << 20
    policy.wasteShareMin = 0.25
    policy.pauseNanosecondsMin = 10_000_000_000
    policy.settleNanoseconds = 15_000_000_000
    return policy
  }

  /// `directory` is where the store's file lies.
  init(
    storage: TieredStorage,
    directory: String,
    policy: DefragmentationPolicy = DefragmentationPolicy(),
    checkNanoseconds: UInt64 = AutoDefragmenter.checkNanoseconds,
    metrics: MemberMetrics,
    logger: Logger
  ) {
    let (mailbox, isStopping) = (mailbox, isStopping)
    let defragmentation = Defragmentation(
      storage: storage,
      directory: directory,
      metrics: metrics,
      logger: logger
    )
    thread = WorkerThread(name: "martlet-space") {
      var policy = policy
      var holesPolicy = Self.holesPolicy
      var canMakeHoles = true
      var wakeUps: [Void] = []
      while !isStopping.isSet {
        mailbox.takeAll(
          into: &wakeUps,
          until: MonotonicTime.now.advanced(byNanoseconds: checkNanoseconds)
        )
        if isStopping.isSet { return }
        let begin = MonotonicTime.now.nanoseconds
        var sizes = Self.sizes(storage, directory)
        if canMakeHoles, holesPolicy.shouldBegin(sizes.withoutCopy, now: begin) {
          canMakeHoles = Self.makeHoles(storage, isStopping, logger)
          holesPolicy.ended(begin: begin, now: MonotonicTime.now.nanoseconds)
          sizes = Self.sizes(storage, directory)
        }
        guard policy.shouldBegin(sizes, now: begin) else { continue }
        Self.reclaim(defragmentation, isStopping)
        policy.ended(begin: begin, now: MonotonicTime.now.nanoseconds)
      }
    }
  }

  /// Ends the thread; a rewrite under way is given up.
  func stop() {
    isStopping.set()
    mailbox.post(())
    thread.join()
    mailbox.close()
  }

  private static func sizes(
    _ storage: TieredStorage,
    _ directory: String
  ) -> DefragmentationPolicy.Sizes {
    var status = statvfs()
    let isKnown = statvfs(directory, &status) == 0
    return DefragmentationPolicy.Sizes(
      bytesOnDisk: storage.base.bytesAllocated,
      bytesInUse: storage.base.bytesInUse,
      freeBytes: isKnown ? Int(clamping: status.f_bavail) * Int(status.f_frsize) : 0
    )
  }

  /// Returns whether the file system can do it.
  private static func makeHoles(
    _ storage: TieredStorage,
    _ isStopping: CancellationFlag,
    _ logger: Logger
  ) -> Bool {
    let before = storage.base.bytesAllocated
    do throws(StorageError) {
      try storage.base.releaseFreePages(isCancelled: { isStopping.isSet })
      logger.info(
        "free space was given back to the disk",
        metadata: ["before": "\(before)", "after": "\(storage.base.bytesAllocated)"]
      )
      return true
    } catch {
      logger.info(
        "free space cannot be given back without a rewrite",
        metadata: ["cause": "\(error)"]
      )
      guard case .io(_, let code, _) = error else { return true }
      return code != EOPNOTSUPP
    }
  }

  private static func reclaim(_ work: Defragmentation, _ isStopping: CancellationFlag) {
    do throws(StorageError) {
      try work.run(isCancelled: { isStopping.isSet })
    } catch .cancelled {
      return
    } catch {
      work.logger.warning("rewriting the store's file failed", metadata: ["cause": "\(error)"])
    }
  }
}
