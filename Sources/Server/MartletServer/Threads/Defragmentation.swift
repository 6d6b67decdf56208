import Logging
import MartletEvents
import MartletStorage

/// Rewrites the store's file without its holes, and says so.
struct Defragmentation {
  let storage: TieredStorage
  /// Where the store's file lies.
  let directory: String
  let metrics: MemberMetrics
  let logger: Logger

  /// Blocks until it is done. Throws `cancelled` soon after `isCancelled` returns true.
  func run(isCancelled: @escaping () -> Bool) throws(StorageError) {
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
}
