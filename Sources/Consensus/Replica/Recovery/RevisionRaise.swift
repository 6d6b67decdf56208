package import MartletBase
import MartletProto
package import MartletStorage

/// Chooses the revision at which a cluster continues after a restore, a recovery or a promotion.
///
/// The data cannot show which revisions were used after it was saved, or by an earlier restore of it. So the new revision comes
/// from the clock, which advances faster than a cluster writes.
package enum RevisionRaise {
  /// The beginning of 2026. Revisions stay below 10^14, which Lua prints exactly, for 31 years.
  private static let originMilliseconds: Int64 = 1_767_225_600_000
  private static let revisionsPerMillisecond: Int64 = 100
  /// The increases for a clock that is behind the stored value.
  private static let revisionStep: UInt64 = 1_000_000_000
  private static let termStep: UInt64 = 1_000_000

  /// The amount to add to the highest revision that is known to be used.
  package static func increase(from highest: Revision, at time: Timestamp) -> UInt64 {
    let byClock: Int64 = elapsedMilliseconds(at: time) * revisionsPerMillisecond
    return byClock > highest.rawValue ? UInt64(byClock - highest.rawValue) : revisionStep
  }

  /// A restore may keep the cluster's ID, and clients such as Patroni then reject a term below one that they have seen.
  package static func term(after last: Term, at time: Timestamp) -> Term {
    let byClock = UInt64(elapsedMilliseconds(at: time) / 1000)
    return Term(byClock > last.rawValue ? byClock : last.rawValue + termStep)
  }

  private static func elapsedMilliseconds(at time: Timestamp) -> Int64 {
    max(time.milliseconds, originMilliseconds) - originMilliseconds
  }

  // MARK: Restored members

  /// The metadata key of `ReplicatedTables.usedRevision`: 8 bytes, little-endian.
  package static let metadataKey: String = "replica.used-revision"

  /// The record that makes a restored cluster continue beyond `highest`. Its members are restored at different times, so
  /// they leave the choice of the revision to their first leader.
  package static func request(beyond highest: Revision) -> MetadataChanges {
    [(metadataKey, encoded(highest))]
  }

  static func encoded(_ revision: Revision) -> [UInt8] {
    withUnsafeBytes(of: revision.rawValue.littleEndian) { [UInt8]($0) }
  }

  static func decode(_ bytes: [UInt8]) -> Revision {
    Revision(bytes.reversed().reduce(0) { $0 << 8 | Int64($1) })
  }

  /// The only key of the range that `requests` compacts.
  package static let markerKey: [UInt8] = [0]

  /// The entries that raise the revision: the compaction of a range at a future revision makes that the current one, and a
  /// compaction of all keys then ends the watches from earlier ones.
  static func requests(
    beyond highest: Revision,
    at time: Timestamp
  ) -> [(operation: ReplicatedOperation, request: [UInt8])] {
    let target: Int64 = highest.rawValue + Int64(increase(from: highest, at: time))
    let range = Etcdserverpb.RangeRequest(
      key: markerKey,
      rangeEnd: markerKey + [0],
      revision: target
    )
    return [
      (.rangeCompaction, range.encoded()),
      (.compaction, Etcdserverpb.CompactionRequest(revision: target).encoded()),
    ]
  }
}
