package import MartletBase
import MartletCompression
import Synchronization

/// Verifies and decodes the records of a `RawFile`. Each method returns nil or false for a damaged one. A result is valid while the
/// record is, until the next call.
package final class RecordOpener {
  private let codec: RecordCodec
  private let decoder: RecordDecoder

  init(_ codec: RecordCodec) {
    self.codec = codec
    decoder = RecordDecoder(codec)
  }

  /// The content of a record whose key is not a revision's.
  package func content(
    of record: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer? {
    decoder.decode(named: record, key: key)
  }

  /// Adds the file's next dictionary.
  package func addDictionary(_ content: [UInt8]) -> Bool {
    guard let dictionary = CompressionDictionary(content) else { return false }
    codec.dictionaries.withLock { $0.append(dictionary) }
    return true
  }

  /// The change in a record whose pieces are joined.
  package func value(
    of record: UnsafeRawBufferPointer,
    at revision: ChangeRevision
  ) -> RevisionValue? {
    guard let (header, headerBytes) = RecordHeader.decode(record, for: revision),
      record.count == headerBytes + header.bodyBytes + codec.sealBytes,
      let content = try? RevisionKey(revision).withBytes({
        decoder.decode(record, header, headerBytes: headerBytes, key: $0)
      })
    else { return nil }
    return RevisionValue(bytes: content, tombstone: header.isTombstone)
  }
}
