import Glibc
package import MartletBase

// The format in which the records of a store are sent to another member, in the order of their keys:
//
//     0   length of the key: 1 byte
//     1   length of the value: 4 bytes, little endian
//     5   the key, then the value, as format 1 has them (see `FORMAT.md`)
//
// The stream may be cut into parts anywhere.

package enum RecordStream {
  static let headBytes = 5
  /// Longest value in a stream, in bytes. The export of a store with a longer one fails.
  static let valueBytesMax = 64 << 20

  /// Appends the record with which a stream begins.
  package static func appendFormat(to writer: inout ByteWriter) throws(StorageError) {
    try FileFormat(StoreEncoding()).encoded.withBytes { value throws(StorageError) in
      try append(NamedKey.format, value, to: &writer)
    }
  }

  package static func append(
    _ record: StoreRecord,
    to writer: inout ByteWriter
  ) throws(StorageError) {
    switch record {
    case .metadata(let name, let value): try append(NamedKey.metadata(name), value, to: &writer)
    case .revision(let revision, let value):
      try RevisionKey(revision).withBytes { key throws(StorageError) in
        try appendHead(key: key, valueBytes: 1 + value.bytes.count, to: &writer)
      }
      value.appendPlainRecord(to: &writer)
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
    guard valueBytes <= valueBytesMax else {
      throw .io(during: "exporting", code: EINVAL, reason: "a value has \(valueBytes) bytes")
    }
    writer.append(byte: UInt8(key.count))
    writer.append(integer: UInt32(valueBytes).littleEndian)
    writer.append(key)
  }
}

/// A record of a store. The bytes are valid during the call that gets it.
package enum StoreRecord {
  case metadata(key: String, value: UnsafeRawBufferPointer)
  case revision(ChangeRevision, RevisionValue)
}

/// Parses the stream of an `LMDBExport` and validates all of it. It buffers at most one incomplete record.
package struct RecordParser {
  private var incomplete: [UInt8] = []
  private var lastMetadata: String?
  private var lastRevision: ChangeRevision?

  /// Why a stream of records is invalid.
  package enum ValidationError: Error, Hashable, CustomStringConvertible {
    case strangeKey
    case strangeValue(ChangeRevision)
    case valueTooLong(Int)
    case formatNewer(UInt32)
    /// Keys must ascend.
    case disordered
    /// The stream ends within a record.
    case cutOff

    package var description: String {
      switch self {
      case .strangeKey: "a record has a malformed key"
      case .strangeValue(let revision): "revision \(revision) has a malformed value"
      case .valueTooLong(let count): "a record has a value of \(count) bytes"
      case .formatNewer(let format):
        "the records have format \(format), but this release supports only up to \(FileFormat.plainVersion)"
      case .disordered: "the records are out of order"
      case .cutOff: "the last record is truncated"
      }
    }
  }

  package init() {}

  /// Calls `visit` with each record that `part` completes. Throws a `ValidationError`, or what `visit` throws;
  /// no more parts may follow then.
  package mutating func parse(
    _ part: UnsafeRawBufferPointer,
    _ visit: (StoreRecord) throws -> Void
  ) throws {
    var rest = part[...]
    while !rest.isEmpty {
      if incomplete.isEmpty {
        let record = UnsafeRawBufferPointer(rebasing: rest)
        let length = try Self.length(of: record)
        if length <= rest.count {
          try take(UnsafeRawBufferPointer(rebasing: rest.prefix(length)), visit)
          rest = rest.dropFirst(length)
          continue
        }
      }
      try gather(&rest, visit)
    }
  }

  /// Appends to the incomplete record, and visits it when it is complete.
  private mutating func gather(
    _ rest: inout Slice<UnsafeRawBufferPointer>,
    _ visit: (StoreRecord) throws -> Void
  ) throws {
    let missing = try incomplete.withUnsafeBytes { try Self.length(of: $0) } - incomplete.count
    incomplete.append(contentsOf: rest.prefix(missing))
    rest = rest.dropFirst(missing)
    let length = try incomplete.withUnsafeBytes { try Self.length(of: $0) }
    guard incomplete.count == length else { return }
    let record = incomplete
    incomplete = []
    try record.withUnsafeBytes { try take($0, visit) }
  }

  /// Must be called after the last part. Throws `cutOff` when a record is incomplete.
  package func finish() throws(ValidationError) {
    guard incomplete.isEmpty else { throw .cutOff }
  }

  /// The length of the record that begins with these bytes. While too few are known to tell, the length of
  /// its head.
  private static func length(of record: UnsafeRawBufferPointer) throws(ValidationError) -> Int {
    guard record.count >= RecordStream.headBytes else { return RecordStream.headBytes }
    let valueBytes = Int(valueLength(record))
    guard valueBytes <= RecordStream.valueBytesMax else { throw .valueTooLong(valueBytes) }
    return RecordStream.headBytes + Int(record[0]) + valueBytes
  }

  private static func valueLength(_ record: UnsafeRawBufferPointer) -> UInt32 {
    UInt32(littleEndian: record.loadUnaligned(fromByteOffset: 1, as: UInt32.self))
  }

  private mutating func take(
    _ record: UnsafeRawBufferPointer,
    _ visit: (StoreRecord) throws -> Void
  ) throws {
    let valueStart = RecordStream.headBytes + Int(record[0])
    let key = UnsafeRawBufferPointer(rebasing: record[RecordStream.headBytes..<valueStart])
    let value = UnsafeRawBufferPointer(rebasing: record[valueStart...])
    if let revision = RevisionKey.revision(of: key) {
      try visit(.revision(revision, try check(revision, value)))
    } else if key.elementsEqual(NamedKey.format) {
      try checkFormat(value)
    } else {
      try visit(.metadata(key: try check(metadata: key), value: value))
    }
  }

  private mutating func check(
    _ revision: ChangeRevision,
    _ value: UnsafeRawBufferPointer
  ) throws(ValidationError) -> RevisionValue {
    guard revision >= .first, revision.sub >= 0 else { throw .strangeKey }
    if let lastRevision, lastRevision >= revision { throw .disordered }
    lastRevision = revision
    guard let value = RevisionValue(plainRecord: value) else { throw .strangeValue(revision) }
    return value
  }

  private mutating func check(
    metadata key: UnsafeRawBufferPointer
  ) throws(ValidationError) -> String {
    guard let name = NamedKey.metadataName(of: key),
      key.count > 1, key.count <= NamedKey.bytesMax, key.allSatisfy({ $0 < 0x80 })
    else { throw .strangeKey }
    guard lastRevision == nil, lastMetadata.map({ $0 < name }) ?? true else { throw .disordered }
    lastMetadata = name
    return name
  }

  private func checkFormat(_ value: UnsafeRawBufferPointer) throws(ValidationError) {
    guard lastRevision == nil, lastMetadata == nil else { throw .disordered }
    guard value.count == MemoryLayout<UInt32>.size else { throw .strangeKey }
    let format = UInt32(littleEndian: value.loadUnaligned(as: UInt32.self))
    guard format <= FileFormat.plainVersion else { throw .formatNewer(format) }
  }
}
