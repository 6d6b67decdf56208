package import MartletBase
package import MartletStorage
import Synchronization

/// The files of one simulated machine. They outlive the `MemoryStorage` objects that use them, so a simulated
/// crash keeps what was committed and nothing else.
package final class MemoryDisk: Sendable {
  /// The content of one file.
  package struct Content: Sendable {
    struct Record: Sendable {
      let revision: ChangeRevision
      let tombstone: Bool
      /// The value, or with a coder its record.
      var bytes: SharedBytes
      /// Whether the record was damaged. A coder has to find that out by itself.
      var isDamaged = false
    }

    var records: [Record] = []
    var metadata: [String: [UInt8]] = [:]
    package internal(set) var unfinishedFlush: ChangeRevision?
    var byteCount = 0
    /// Only the simulator has one, and it uses a single thread.
    nonisolated(unsafe) var coder: RevisionCoder?

    /// No revisions, no metadata.
    package init() {}

    /// An empty store whose revisions have checksums, and are compressed and encrypted as `encoding` says.
    package init(encoding: StoreEncoding) { coder = RevisionCoder(encoding) }

    package var recordCount: Int { records.count }

    /// The bytes of all records, one after the other.
    package var recordBytes: [UInt8] {
      records.reduce(into: []) { all, record in record.bytes.withUnsafeBytes { all += $0 } }
    }

    /// Removes the record at an index, to simulate a file that was damaged in transit.
    package mutating func loseRecord(at index: Int) {
      byteCount -= records.remove(at: index).bytes.count
    }

    /// Makes every read of the record at an index fail. With a coder, it flips a bit, counted modulo the record's length.
    package mutating func damageRecord(at index: Int, bit: Int = 0) {
      guard !records[index].isDamaged else { return }
      records[index].isDamaged = true
      guard coder != nil else { return }
      var bytes: [UInt8] = records[index].bytes.array
      bytes[bit / 8 % bytes.count] ^= 1 << (bit % 8)
      records[index].bytes = bytes.withUnsafeBytes { SharedBytes(copying: $0) }
    }

    /// Sets a metadata value, or removes it when `value` is nil.
    package mutating func setMetadata(_ key: String, _ value: [UInt8]?) { metadata[key] = value }

    package func metadata(_ key: String) -> [UInt8]? { metadata[key] }

    /// The index of a revision's record, or of the first record after it.
    func position(of revision: ChangeRevision) -> Int {
      var low = 0
      var high = records.count
      while low < high {
        let middle = (low + high) / 2
        if records[middle].revision < revision { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }

  private let files = Mutex<[String: Content]>([:])

  /// A disk without files.
  package init() {}

  /// The file at a path, for example to copy it to the disk of another machine.
  package func content(at path: String) -> Content? {
    files.withLock { $0[path] }
  }

  /// Writes, replaces or (with nil) removes the file at a path.
  package func setContent(_ content: Content?, at path: String) {
    files.withLock { $0[path] = content }
  }

  func change<Result>(_ path: String, _ body: (inout Content) -> Result) -> Result {
    files.withLock { body(&$0[path, default: Content()]) }
  }
}

extension MemoryDisk.Content {
  mutating func insert(_ record: Record) {
    byteCount += record.bytes.count
    guard let last = records.last, last.revision >= record.revision else {
      records.append(record)
      return
    }
    let index = position(of: record.revision)
    if records[index].revision == record.revision {
      byteCount -= records[index].bytes.count
      records[index] = record
    } else {
      records.insert(record, at: index)
    }
  }

  mutating func remove(_ revisions: ArraySlice<ChangeRevision>) {
    guard !revisions.isEmpty else { return }
    let doomed = Set(revisions)
    records.removeAll { doomed.contains($0.revision) }
    byteCount = records.reduce(0) { $0 + $1.bytes.count }
  }
}

extension MemoryDisk.Content.Record {
  /// The value is valid while the record is, until the next use of `coder`.
  func value(
    _ coder: RevisionCoder?,
    _ damage: DamageLatch
  ) throws(StorageError) -> UnsafeRawBufferPointer {
    let stored: UnsafeRawBufferPointer = bytes.withUnsafeBytes { $0 }
    if let coder {
      if let value = coder.decode(stored, of: revision) { return value }
    } else if !isDamaged {
      return stored
    }
    throw damage.note(.corrupt(path: "memory", reason: "revision \(revision) fails its checksum"))
  }
}
