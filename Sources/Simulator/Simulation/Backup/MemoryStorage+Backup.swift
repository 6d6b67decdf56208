import MartletArchiver
import MartletBackupFormat
import MartletBase
package import MartletSimulatedDisks
import MartletStorage

extension MemoryStorage: ReplayStorage {
  package func close(keepsFile: Bool) {
    if !keepsFile { disk.setContent(nil, at: path) }
  }
}

/// The content of a `MemoryStorage` at one moment, as an `LMDBExport` has that of a file. It is used only on the simulation's thread.
final class MemoryExport: StoreExport, @unchecked Sendable {
  private let content: MemoryDisk.Content?
  /// The part of the stream that has not been read; nil once reads are cancelled.
  private var rest: ArraySlice<UInt8>?

  init(of storage: MemoryStorage) throws(StorageError) {
    content = storage.disk.content(at: storage.path)
    var writer = ByteWriter()
    try RecordStream.appendFormat(to: &writer)
    // No value is too long for a stream.
    try storage.forEachMetadata(prefix: "") {
      try? RecordStream.append(.metadata(key: $0, value: $1), to: &writer)
    }
    try storage.scanAll { revision, isTombstone, bytes in
      let value = RevisionValue(bytes: bytes, tombstone: isTombstone)
      try? RecordStream.append(.revision(revision, value), to: &writer)
      return true
    }
    rest = [UInt8](writer.bytes)[...]
  }

  func metadata(_ key: String) -> [UInt8]? { content?.metadata(key) }

  func next(into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
    guard let piece = rest?.prefix(buffer.count) else { throw .cancelled }
    buffer.copyBytes(from: piece)
    rest = rest?.dropFirst(piece.count)
    return piece.count
  }

  func end() { rest = nil }
}
