import Logging
import MartletBackupFormat
import MartletBase
import MartletProto
import MartletReplica
import MartletThreads

extension SegmentUploader {
  private static let backfillRetryPause: Duration = .milliseconds(500)

  /// Fetches from peers the entries between the end of the history and the beginning of this member's log, if there are
  /// any. It includes those of the last segment if possible, so that the segment can be compared with the log.
  func backfill(afterSegment segment: BackupObject?, base: BackupObject?) throws {
    let ends = [segment, base].compactMap { $0?.end.index }
    // The oldest end from which the history can be continued comes first, because it leaves no gap.
    for needed in ends where needed >= ends[0] {
      let wanted = needed == segment?.end.index ? segment?.start ?? needed : needed
      guard let begun = try member.call(.beginBackfill(wanted: wanted, needed: needed))
      else { return }
      guard try member.call(.finishBackfill(run(begun))) else { continue }
      return member.logger.info(
        "fetched the entries that the backup lacks from other members",
        metadata: ["after-index": "\(needed)"]
      )
    }
  }

  /// Makes the calls that `backfill` asks for, until it is complete or has failed.
  private func run(_ backfill: LogBackfill) throws(ReplicaUnavailable) -> LogBackfill {
    var backfill: LogBackfill = backfill
    while !member.isStopping {
      guard let (peer, request) = backfill.next else { return backfill }
      if backfill.receive(member.ask(peer, request)) {
        WorkerThread.sleep(for: Self.backfillRetryPause)
      }
    }
    throw ReplicaUnavailable()
  }
}
