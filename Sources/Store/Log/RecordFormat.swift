import MartletBase
import MartletProto

/// The encoding of records in a frame. Their bodies are protobuf messages.
enum RecordFormat {
  /// The size of a record's header: its kind and the length of its body.
  static let headerBytes = 5

  /// The field that a snapshot mark has beyond raftpb.SnapshotMetadata.
  static let replacesLogField = 15

  enum Kind: UInt8 {
    case metadata = 1
    case entry = 2
    case hardState = 3
    case snapshot = 4
  }

  /// Calls `visit` with each record of a frame's payload, `range` of `block`, and the record's
  /// offset in the block. Returns the offset of the first record that cannot be read, or nil.
  static func forEachRecord<Failure: Error>(
    of block: ByteBlock,
    in range: Range<Int>,
    count: UInt32,
    _ visit: (LogRecord, Int) throws(Failure) -> Void
  ) throws(Failure) -> Int? {
    var at = range.lowerBound
    var seen: UInt32 = 0
    while at < range.upperBound {
      guard range.upperBound - at >= headerBytes else { return at }
      let bodyBytes = Int(
        UInt32(littleEndian: block.bytes.loadUnaligned(fromByteOffset: at + 1, as: UInt32.self))
      )
      let body = at + headerBytes
      guard bodyBytes <= range.upperBound - body else { return at }
      guard let kind = Kind(rawValue: block.bytes[at]) else { return at }
      guard let record = decode(kind, block, body..<body + bodyBytes) else { return at }
      try visit(record, at)
      seen &+= 1
      at = body + bodyBytes
    }
    return seen == count ? nil : at
  }

  private static func decode(_ kind: Kind, _ block: ByteBlock, _ body: Range<Int>) -> LogRecord? {
    guard let fields = try? Fields(block.bytes, body) else { return nil }
    let content = SharedBytes(block, fields.content)
    switch kind {
    case .metadata:
      let metadata = LogMetadata(
        clusterID: ClusterID(fields.first),
        memberID: MemberID(fields.second)
      )
      return .metadata(metadata, nonce: fields.fourth)
    case .entry:
      guard let type = UInt8(exactly: fields.first), fields.third > 0 else { return nil }
      return .entry(
        RecoveredEntry(
          index: LogIndex(fields.third),
          term: Term(fields.second),
          kind: type,
          data: content
        )
      )
    case .hardState:
      return .hardState(
        HardState(
          term: Term(fields.first),
          vote: MemberID(fields.second),
          commit: LogIndex(fields.third)
        )
      )
    case .snapshot:
      return .snapshot(
        SnapshotMark(
          index: LogIndex(fields.second),
          term: Term(fields.third),
          confState: content,
          replacesLog: fields.replacesLog != 0
        )
      )
    }
  }
}

/// The fields of a message: numbers, and one length-delimited field (1 or 4) as a range.
private struct Fields {
  var first: UInt64 = 0
  var second: UInt64 = 0
  var third: UInt64 = 0
  var fourth: UInt64 = 0
  var replacesLog: UInt64 = 0
  var content = 0..<0

  /// Reads the message in `range` of `bytes`. Unknown fields are skipped.
  init(_ bytes: UnsafeRawBufferPointer, _ range: Range<Int>) throws(DecodeError) {
    var scanner = WireScanner(UnsafeRawBufferPointer(rebasing: bytes[range]))
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (1, .varint(let value)): first = value
      case (2, .varint(let value)): second = value
      case (3, .varint(let value)): third = value
      case (4, .varint(let value)): fourth = value
      case (RecordFormat.replacesLogField, .varint(let value)): replacesLog = value
      case (1, .content(let value)), (4, .content(let value)):
        let end = range.lowerBound + field.range.upperBound
        content = end - value.count..<end
      default: break
      }
    }
  }
}
