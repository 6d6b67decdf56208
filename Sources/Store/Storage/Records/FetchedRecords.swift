import MartletBase

/// Copies of records, which have not been verified. A record is valid only under its own key, so it does not matter how it was found.
final class FetchedRecords {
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
