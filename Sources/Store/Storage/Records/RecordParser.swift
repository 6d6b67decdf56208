package import MartletBase
import MartletCompression

/// A record of a store. The bytes are valid during the call that gets it.
package enum StoreRecord {
  case metadata(key: String, value: UnsafeRawBufferPointer)
  /// `compressed` is the form in which the value arrived, if that was compressed.
  case revision(ChangeRevision, RevisionValue, compressed: CompressedValue? = nil)
}

/// Parses the stream of an `LMDBExport` and validates all of it. It buffers at most one incomplete record.
package struct RecordParser {
  private var incomplete: [UInt8] = []
  private var lastMetadata: String?
  private var lastRevision: ChangeRevision?
  /// Nil unless the stream is compressed.
  private var decoder: FrameDecoder?

  /// Why a stream of records is invalid.
  package enum ValidationError: Error, Hashable, CustomStringConvertible {
    case strangeKey
    case strangeDictionary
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
      case .strangeDictionary: "a dictionary is malformed or out of order"
      case .strangeValue(let revision): "revision \(revision) has a malformed value"
      case .valueTooLong(let count): "a record has a value of \(count) bytes"
      case .formatNewer(let format):
        "the records have format \(format), but this release supports only up to \(RecordStream.compressedVersion)"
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
      try visit(try check(revision, value))
    } else if key.elementsEqual(NamedKey.format) {
      try checkFormat(value)
    } else if let decoder, key.first == NamedKey.dictionary(1).first {
      guard lastRevision == nil, lastMetadata == nil else { throw ValidationError.disordered }
      guard decoder.addDictionary(value, key: key) else { throw ValidationError.strangeDictionary }
    } else {
      try visit(.metadata(key: try check(metadata: key), value: value))
    }
  }

  private mutating func check(
    _ revision: ChangeRevision,
    _ value: UnsafeRawBufferPointer
  ) throws(ValidationError) -> StoreRecord {
    guard revision >= .first, revision.sub >= 0 else { throw .strangeKey }
    if let lastRevision, lastRevision >= revision { throw .disordered }
    lastRevision = revision
    if let flags = value.first, flags <= 1 {
      let pair = UnsafeRawBufferPointer(rebasing: value[1...])
      return .revision(revision, RevisionValue(bytes: pair, tombstone: flags == 1))
    }
    guard let (plain, compressed) = decoder?.decode(value) else { throw .strangeValue(revision) }
    return .revision(revision, plain, compressed: compressed)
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

  private mutating func checkFormat(_ value: UnsafeRawBufferPointer) throws(ValidationError) {
    guard lastRevision == nil, lastMetadata == nil, decoder == nil else { throw .disordered }
    guard value.count == MemoryLayout<UInt32>.size else { throw .strangeKey }
    let format = UInt32(littleEndian: value.loadUnaligned(as: UInt32.self))
    guard format <= RecordStream.compressedVersion else { throw .formatNewer(format) }
    if format == RecordStream.compressedVersion { decoder = FrameDecoder() }
  }
}

/// Decompresses the changes in a compressed stream. Any input is safe.
private final class FrameDecoder {
  private let decompressor = Decompressor()
  private var dictionaries: [CompressionDictionary] = []
  private var content = ByteWriter()

  /// Returns false unless it is the next dictionary, and one that a store can have.
  func addDictionary(_ bytes: UnsafeRawBufferPointer, key: UnsafeRawBufferPointer) -> Bool {
    guard dictionaries.count < DictionaryTrainer.dictionariesMax,
      key.elementsEqual(NamedKey.dictionary(dictionaries.count + 1)),
      (1...DictionaryTrainer.dictionaryBytes).contains(bytes.count),
      let dictionary = CompressionDictionary([UInt8](bytes))
    else { return false }
    dictionaries.append(dictionary)
    return true
  }

  /// Nil if the record is malformed. The results are valid while `record` is, until the next call.
  func decode(_ record: UnsafeRawBufferPointer) -> (RevisionValue, CompressedValue)? {
    guard let (header, headerBytes) = RecordHeader.decode(record, for: nil),
      let number = header.dictionary, number <= dictionaries.count,
      (1...RecordStream.valueBytesMax).contains(header.contentBytes),
      record.count == headerBytes + header.bodyBytes
    else { return nil }
    let frame = UnsafeRawBufferPointer(rebasing: record[headerBytes...])
    let dictionary = number == 0 ? nil : dictionaries[number - 1]
    let count = header.contentBytes
    let target = UnsafeMutableRawBufferPointer(start: content.reserve(count), count: count)
    guard decompressor.decompress(frame, into: target, with: dictionary) else { return nil }
    let value = RevisionValue(bytes: UnsafeRawBufferPointer(target), tombstone: header.isTombstone)
    return (value, CompressedValue(frame: frame, dictionary: dictionary))
  }
}
