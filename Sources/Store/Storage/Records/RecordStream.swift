import Glibc
package import MartletBase
import MartletCompression

// The format in which the records of a store are sent to another member or to a backup, in the order of their keys:
//
//     0   length of the key: 1 byte
//     1   length of the value: 4 bytes, little endian
//     5   the key, then the value
//
// `FORMAT.md` describes the values. The stream may be cut into parts anywhere.

package enum RecordStream {
  static let headBytes = 5
  /// The number of a stream without compression, as a backup has it.
  static let plainVersion: UInt32 = 1
  /// The number of a stream with dictionaries and compressed changes, as members send it.
  static let compressedVersion: UInt32 = 2
  /// Longest value in a stream, in bytes. The export of a store with a longer one fails.
  static let valueBytesMax = 64 << 20

  /// Appends the record with which a plain stream begins.
  package static func appendFormat(to writer: inout ByteWriter) throws(StorageError) {
    try withUnsafeBytes(of: plainVersion.littleEndian) { value throws(StorageError) in
      try append(NamedKey.format, value, to: &writer)
    }
  }

  /// Appends the records with which a compressed stream begins.
  static func appendFormat(
    with dictionaries: [CompressionDictionary],
    to writer: inout ByteWriter
  ) throws(StorageError) {
    try withUnsafeBytes(of: compressedVersion.littleEndian) { value throws(StorageError) in
      try append(NamedKey.format, value, to: &writer)
    }
    for (index, dictionary) in dictionaries.enumerated() {
      try dictionary.bytes.withBytes { value throws(StorageError) in
        try append(NamedKey.dictionary(index + 1), value, to: &writer)
      }
    }
  }

  /// Appends a change to a compressed stream. `fields` is scratch space.
  static func append(
    _ change: StoredChange,
    fields: inout ByteWriter,
    to writer: inout ByteWriter
  ) throws(StorageError) {
    guard change.header.dictionary != nil else {
      let value = RevisionValue(bytes: change.body, tombstone: change.header.isTombstone)
      return try append(.revision(change.revision, value), to: &writer)
    }
    try checkLength(change.header.contentBytes)
    fields.removeAll()
    change.header.encode(for: nil, into: &fields)
    try RevisionKey(change.revision).withBytes { key throws(StorageError) in
      try appendHead(key: key, valueBytes: fields.count + change.body.count, to: &writer)
    }
    writer.append(fields.bytes)
    writer.append(change.body)
  }

  package static func append(
    _ record: StoreRecord,
    to writer: inout ByteWriter
  ) throws(StorageError) {
    switch record {
    case .metadata(let name, let value): try append(NamedKey.metadata(name), value, to: &writer)
    case .revision(let revision, let value, _):
      try RevisionKey(revision).withBytes { key throws(StorageError) in
        try appendHead(key: key, valueBytes: 1 + value.bytes.count, to: &writer)
      }
      writer.append(byte: value.tombstone ? 1 : 0)
      writer.append(value.bytes)
    }
  }

  private static func append(
    _ key: [UInt8],
    _ value: UnsafeRawBufferPointer,
    to writer: inout ByteWriter
  ) throws(StorageError) {
    try key.withBytes { key throws(StorageError) in
      try appendHead(key: key, valueBytes: value.count, to: &writer)
    }
    writer.append(value)
  }

  /// Appends what precedes a value of `valueBytes` bytes.
  private static func appendHead(
    key: UnsafeRawBufferPointer,
    valueBytes: Int,
    to writer: inout ByteWriter
  ) throws(StorageError) {
    try checkLength(valueBytes)
    writer.append(byte: UInt8(key.count))
    writer.append(integer: UInt32(valueBytes).littleEndian)
    writer.append(key)
  }

  private static func checkLength(_ valueBytes: Int) throws(StorageError) {
    guard valueBytes <= valueBytesMax else {
      throw .io(during: "exporting", code: EINVAL, reason: "a value has \(valueBytes) bytes")
    }
  }
}
