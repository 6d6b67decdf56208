import Glibc
package import MartletRaft
import MartletReplica
package import MartletStorage
import MartletThreads

/// A snapshot of the store for another member, read part by part straight from the store's file. It holds
/// what was committed when this object was made.
package final class StoreSnapshotReader: @unchecked Sendable {
  // Used by one task at a time.
  private let export: LMDBExport
  /// The maximum length of all parts together, in bytes.
  package let bytesMax: Int
  /// The space that the content takes in the store's file, where it may be compressed.
  package let storeBytes: Int
  /// The newest log entry that is applied in the snapshot.
  package let mark: LogMark
  /// How many bytes `next` has returned so far.
  package private(set) var sentBytes = 0
  private var digest = SnapshotDigest()

  /// The maximum length of a part.
  private static let partBytesMax = 1 << 20
  /// The smallest length that `next` may be asked for.
  private static let partBytesMin = 4 << 10

  package enum Failure: Error, CustomStringConvertible {
    case storage(StorageError)
    case noMark

    package var description: String {
      switch self {
      case .storage(let error): "\(error)"
      case .noMark: "the store has no applied index"
      }
    }
  }

  /// Makes a snapshot of what `storage` has committed to its file.
  package init(of storage: LMDBStorage) throws(Failure) {
    let export: LMDBExport
    let bytes: [UInt8]?
    do throws(StorageError) {
      export = try LMDBExport(of: storage, for: .member, as: .memberSnapshot)
      bytes = try export.metadata(StoredMetadata.appliedKey)
    } catch {
      throw .storage(error)
    }
    guard let bytes, let mark = try? LogMark(decoding: bytes) else {
      export.end()
      throw .noMark
    }
    export.keepCompression()
    self.export = export
    self.mark = mark
    storeBytes = storage.bytesInUse
    let recordBytesMin = Self.partBytesMin - SnapshotPart.headBytes
    let partsMax = export.bytesMax / recordBytesMin + 1
    bytesMax = export.bytesMax + partsMax * SnapshotPart.headBytes
  }

  deinit {
    export.end()
  }

  /// The next part, of at most `bytesMax` bytes, which must be 4 KiB or more; nil at the end.
  package func next(bytesMax: Int) throws -> [UInt8]? {
    precondition(bytesMax >= Self.partBytesMin, "parts of \(bytesMax) bytes")
    let wanted = min(bytesMax, Self.partBytesMax)
    let part = try [UInt8](unsafeUninitializedCapacity: wanted) { buffer, count in
      let whole = UnsafeMutableRawBufferPointer(buffer)
      let room = UnsafeMutableRawBufferPointer(rebasing: whole[SnapshotPart.headBytes..<wanted])
      let length = try export.next(into: room)
      guard length > 0 else { return }
      count = SnapshotPart.headBytes + length
      SnapshotPart.seal(UnsafeMutableRawBufferPointer(rebasing: whole.prefix(count)))
    }
    guard !part.isEmpty else { return nil }
    part.withUnsafeBytes { digest.add($0) }
    sentBytes += part.count
    return part
  }

  /// Whether the store has ended the read transaction, because it needed the space.
  var isCancelled: Bool { export.isCancelled }

  /// The `SnapshotDigest` of all that `next` returned.
  package var sha256: [UInt8] { digest.value }
}
