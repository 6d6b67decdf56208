import Glibc
package import Logging
import MartletEvents
package import MartletReplica
package import MartletStorage
package import MartletTelemetry
import MartletThreads

/// Returns the space that deletes and compactions freed to the file system, on request or as a background job.
package struct Defragmenter: Sendable {
  package let storage: TieredStorage
  /// Contains the store's file.
  package let directory: String
  package let metrics: MemberMetrics
  package let logger: Logger

  private static let checkNanoseconds: UInt64 = 5_000_000_000

  package init(storage: TieredStorage, directory: String, metrics: MemberMetrics, logger: Logger) {
    self.storage = storage
    self.directory = directory
    self.metrics = metrics
    self.logger = logger
  }

  /// Punches holes for the free pages of the store's file, and rewrites the file where that is not enough, whenever
  /// `DefragmentationPolicy` says so. Erases hidden records when `ErasurePolicy` does.
  /// Runs until the task is cancelled, which also cancels a rewrite in progress.
  package func run(quota: StoreQuota) async {
    let wakeUps = Mailbox<Void>()
    await WorkerThread.run(name: "martlet-space", closing: wakeUps) {
      var (holes, rewrites) = (DefragmentationPolicy.holes, DefragmentationPolicy())
      var (quotaBytes, repacks): (Int?, DefragmentationPolicy?) = (nil, nil)
      var canPunchHoles = true
      var erasures = ErasurePolicy(now: MonotonicTime.now.nanoseconds)
      while wakeUps.sleep(nanoseconds: Self.checkNanoseconds) {
        if quotaBytes != quota.bytesMax {
          quotaBytes = quota.bytesMax
          repacks = quotaBytes.map { DefragmentationPolicy.sparsePages(quotaBytes: $0) }
        }
        eraseIfDue(&erasures, quotaBytes: quotaBytes, wakeUps)
        let begin = MonotonicTime.now.nanoseconds
        // Holes need no space for a copy.
        if canPunchHoles, holes.shouldBegin(sizes(freeBytes: .max), now: begin) {
          canPunchHoles = punchHoles { wakeUps.hasClosed }
          holes.ended(begin: begin, now: MonotonicTime.now.nanoseconds)
        }
        let freeBytes = DiskSpace(at: directory)?.freeBytes ?? 0
        let pages = DefragmentationPolicy.Sizes(
          bytesOnDisk: storage.base.bytesInUse,
          bytesInUse: max(quota.bytesMax ?? 0, quota.bytesKept),
          freeBytes: freeBytes
        )
        let isSparse = repacks?.shouldBegin(pages, now: begin) ?? false
        guard rewrites.shouldBegin(sizes(freeBytes: freeBytes), now: begin) || isSparse else {
          continue
        }
        do throws(StorageError) {
          try defragment { wakeUps.hasClosed }
        } catch .cancelled {
          return
        } catch {
          logger.warning("automatic defragmentation failed", metadata: ["cause": "\(error)"])
        }
        rewrites.ended(begin: begin, now: MonotonicTime.now.nanoseconds)
        repacks?.ended(begin: begin, now: MonotonicTime.now.nanoseconds)
      }
    }
  }

  /// Rewrites the store's file without its free pages. Blocks until it is done, or throws `cancelled` soon after
  /// `isCancelled` returns true.
  package func defragment(isCancelled: () -> Bool) throws(StorageError) {
    let (start, before) = (MonotonicTime.now, storage.base.bytesOnDisk)
    logger.log(.defragments, fields(before))
    try metrics.measureDefragment { () throws(StorageError) in
      try storage.defragment(isCancelled: isCancelled)
    }
    let after = storage.base.bytesOnDisk
    var fields = fields(after)
    fields["current-db-size-bytes-diff"] = .number(after - before)
    fields["took"] = .took(since: start)
    logger.log(.defragmented, fields)
  }

  private func fields(_ bytesOnDisk: Int) -> Logger.Metadata {
    [
      "path": .string(directory), "current-db-size-bytes": .number(bytesOnDisk),
      "current-db-size-in-use-bytes": .number(storage.base.bytesInUse),
    ]
  }

  private func sizes(freeBytes: Int) -> DefragmentationPolicy.Sizes {
    DefragmentationPolicy.Sizes(
      bytesOnDisk: storage.base.bytesAllocated,
      bytesInUse: storage.base.bytesInUse,
      freeBytes: freeBytes
    )
  }

  private func eraseIfDue(_ policy: inout ErasurePolicy, quotaBytes: Int?, _ wakeUps: Mailbox<Void>)
  {
    let (start, count) = (MonotonicTime.now, storage.base.hiddenCount)
    let sizes = sizes(freeBytes: DiskSpace(at: directory)?.freeBytes ?? 0)
    guard
      policy.shouldBegin(hiddenCount: count, sizes, quotaBytes: quotaBytes, now: start.nanoseconds)
    else { return }
    var (stepStart, hasFailed) = (start, false)
    do throws(StorageError) {
      // Flushes wait for each step, so it leaves them half of the time.
      try storage.eraseHidden {
        defer { stepStart = .now }
        return wakeUps.sleep(nanoseconds: MonotonicTime.now.nanoseconds(since: stepStart))
      }
      guard !wakeUps.hasClosed else { return }
      logger.info(
        "erased compacted revisions",
        metadata: ["count": .number(count), "took": .took(since: start)]
      )
    } catch {
      hasFailed = true
      logger.warning(
        "failed to erase compacted revisions; retrying",
        metadata: ["cause": "\(error)"]
      )
    }
    policy.ended(begin: start.nanoseconds, now: MonotonicTime.now.nanoseconds, hasFailed: hasFailed)
  }

  /// Returns whether the file system supports holes.
  private func punchHoles(isCancelled: () -> Bool) -> Bool {
    let before = storage.base.bytesAllocated
    do throws(StorageError) {
      try storage.base.releaseFreePages(isCancelled: isCancelled)
      logger.info(
        "returned free space to the file system",
        metadata: ["before": "\(before)", "after": "\(storage.base.bytesAllocated)"]
      )
      return true
    } catch {
      logger.info(
        "cannot return free space to the file system without a defragmentation",
        metadata: ["cause": "\(error)"]
      )
      guard case .io(_, let code, _) = error else { return true }
      return code != EOPNOTSUPP
    }
  }
}
