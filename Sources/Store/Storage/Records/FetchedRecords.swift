import MartletBase

/// Copies of records, which have not been verified. A record is valid only under its own key, so it does not matter how it was found.
final class FetchedRecords: @unchecked Sendable {
  // Safe to share: only `RecordFetcher` changes its variables, before it returns it.
  struct Entry {
    let revision: ChangeRevision
    /// The place of the record in `bytes`.
    var range: Range<Int>
    /// The position of its first leaf. Neighbours below one branch have consecutive numbers.
    let leaf: Int
  }

  /// In the order of the revisions.
  var entries: [Entry] = []
  var bytes = ByteWriter()

  func record(_ entry: Entry) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: bytes.bytes[entry.range])
  }

  func record(of revision: ChangeRevision) -> UnsafeRawBufferPointer? {
    let place = entries.partitionPoint { $0.revision >= revision }
    guard place < entries.count, entries[place].revision == revision else { return nil }
    return record(entries[place])
  }
}

/// The batches that were fetched last. A piece of a response may end within a batch, and another thread makes the next one.
struct RecentFetches {
  private static let batchesMax = 8
  private static let bytesMax = MemoryBudget.process.scaled(4 << 20)
  /// A smaller batch is not part of a list, and would displace one.
  private static let recordsMin = 16

  /// The newest first.
  private(set) var batches: [FetchedRecords] = []

  mutating func add(_ batch: FetchedRecords) {
    guard batch.entries.count >= Self.recordsMin else { return }
    var bytes = 0
    batches = ([batch] + batches.prefix(Self.batchesMax - 1)).filter {
      bytes += $0.bytes.count
      return bytes <= Self.bytesMax
    }
  }
}
