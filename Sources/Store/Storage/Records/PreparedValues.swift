import MartletBase
import Synchronization

/// The values of the next page of a long list, verified and decompressed, in the order in which the list reads them.
///
/// They bypass `RecordCache`, in which they would displace everything else, at several times the cost of their decompression.
final class PreparedValues: @unchecked Sendable {
  // Safe to share: it does not change after it was added to a `Shelf`.
  private(set) var revisions: [ChangeRevision] = []
  /// Where each value begins, and where the last one ends.
  private var offsets = [0]
  private var bytes: ByteWriter

  init(capacity: Int) {
    bytes = ByteWriter(capacity: capacity)
  }

  var byteCount: Int { bytes.count }

  func append(_ change: StoredChange, from records: RecordCursor) throws(StorageError) {
    let value = try records.value(of: change, into: bytes.reserve(change.header.contentBytes))
    if change.header.dictionary == nil {
      bytes.append(value.bytes)
    } else {
      bytes.advance(by: value.bytes.count)
    }
    revisions.append(change.revision)
    offsets.append(bytes.count)
  }

  /// Valid as long as this object.
  subscript(position: Int) -> RevisionValue {
    let value = bytes.bytes[offsets[position]..<offsets[position + 1]]
    return RevisionValue(bytes: UnsafeRawBufferPointer(rebasing: value), tombstone: false)
  }

  /// The pages that wait for their requests. Thread-safe.
  struct Shelf: ~Copyable, Sendable {
    static let pageBytesMax = MemoryBudget.process.scaled(16 << 20)
    private static let pagesMax = 16

    /// The newest first.
    private let pages = Mutex<[PreparedValues]>([])

    var byteCount: Int { pages.withLock { $0.reduce(0) { $0 + $1.byteCount } } }

    func add(_ page: PreparedValues) {
      pages.withLock { pages in
        var bytes = 0
        pages = ([page] + pages.prefix(Self.pagesMax - 1)).filter {
          bytes += $0.byteCount
          return bytes <= 2 * Self.pageBytesMax
        }
      }
    }

    func remove(_ page: PreparedValues) {
      pages.withLock { $0.removeAll { $0 === page } }
    }

    /// The newest page that has the revision, and its position there.
    func find(_ revision: ChangeRevision) -> (page: PreparedValues, position: Int)? {
      for page in pages.withLock({ $0 }) {
        if let position = page.revisions.firstIndex(of: revision) { return (page, position) }
      }
      return nil
    }
  }
}
