package import MartletBase

/// Encodes and decodes single revisions as a store's file does, for a storage that keeps the records elsewhere. One thread at a
/// time may use it.
package final class RevisionCoder {
  private let codec: RecordCodec
  private let compresses: Bool
  private lazy var encoder = RecordEncoder(codec, compresses: compresses, memory: .unlimited)
  private lazy var decoder = RecordDecoder(codec)

  package convenience init(_ encoding: StoreEncoding) {
    let codec = RecordCodec(path: "", format: FileFormat(dataKey: encoding.key), cacheBytes: 0)
    self.init(codec, compresses: encoding.compresses)
  }

  private init(_ codec: RecordCodec, compresses: Bool) {
    self.codec = codec
    self.compresses = compresses
  }

  /// Another coder of the same records, with its own buffers.
  package func copy() -> RevisionCoder { RevisionCoder(codec, compresses: compresses) }

  package func encode(
    _ value: RevisionValue,
    of revision: ChangeRevision
  ) throws(StorageError) -> SharedBytes {
    try RevisionKey(revision).withBytes { key in
      SharedBytes(copying: encoder.encode(value, of: revision, after: .first, key: key))
    }
  }

  /// Nil if the record is damaged. The content is valid while `record` is, until the next call.
  package func decode(
    _ record: UnsafeRawBufferPointer,
    of revision: ChangeRevision
  ) -> UnsafeRawBufferPointer? {
    guard let (header, headerBytes) = RecordHeader.decode(record, for: revision),
      record.count == headerBytes + header.bodyBytes + codec.sealBytes
    else { return nil }
    return try? RevisionKey(revision).withBytes {
      decoder.decode(record, header, headerBytes: headerBytes, key: $0)
    }
  }
}
