import Logging
import MartletBackupFormat
import MartletBase
import MartletMember
import MartletReplica
import MartletThreads

extension SegmentUploader {
  /// Fetches from peers the entries between the end of the history and the beginning of this member's log, if there are
  /// any. It includes those of the last segment if possible, so that the segment can be compared with the log.
  func backfill(afterSegment segment: BackupObject?, base: BackupObject?) throws {
    let ends = [segment, base].compactMap { $0?.end.index }
    // The oldest end from which the history can be continued comes first, because it leaves no gap.
    for needed in ends where needed >= ends[0] {
      let wanted = needed == segment?.end.index ? segment?.start ?? needed : needed
      guard let begun = try member.call(.beginBackfill(wanted: wanted, needed: needed))
      else { return }
      let results = Mailbox<LogBackfill>()
      Task { [member] in results.post(await member.run(begun)) }
      guard let result = results.takeOne(), !member.isStopping else { throw ReplicaUnavailable() }
      guard try member.call(.finishBackfill(result)) else { continue }
      return member.logger.info(
        "fetched the entries that the backup lacks from other members",
        metadata: ["after-index": "\(needed)"]
      )
    }
  }
}
