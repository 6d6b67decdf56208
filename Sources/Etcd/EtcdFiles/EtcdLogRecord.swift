import MartletBase
import MartletLog
import MartletProto

/// One record of etcd's write-ahead log.
enum EtcdLogRecord {
  /// The member and the cluster that the log belongs to.
  case metadata(LogMetadata)
  case entry(EtcdEntry)
  case hardState(HardState)
  /// The member has a snapshot with everything up to this entry.
  case snapshot(index: LogIndex, term: Term)
}

/// An entry of etcd's log. `data` is valid only while the record is visited.
struct EtcdEntry {
  var index = LogIndex.zero
  var term = Term.zero
  /// The number of the raftpb.EntryType.
  var type: UInt64 = 0
  var data = UnsafeRawBufferPointer(start: nil, count: 0)

  static let normalType: UInt64 = 0
  static let configurationType: UInt64 = 1
}

extension EtcdLogRecord {
  /// The types of `walpb.Record`.
  enum Kind {
    static let metadata: UInt64 = 1
    static let entry: UInt64 = 2
    static let hardState: UInt64 = 3
    static let checksum: UInt64 = 4
    static let snapshot: UInt64 = 5
  }

  /// Reads the data of a record; nil for a kind that has no meaning here. Throws when the data is not what the
  /// kind says.
  init?(_ kind: UInt64, _ data: UnsafeRawBufferPointer) throws(DecodeError) {
    switch kind {
    case Kind.metadata:
      let numbers = try Self.numbers(data)
      self = .metadata(
        LogMetadata(clusterID: ClusterID(numbers.1), memberID: MemberID(numbers.0))
      )
    case Kind.entry:
      self = .entry(try EtcdEntry(data))
    case Kind.hardState:
      let numbers = try Self.numbers(data)
      self = .hardState(
        HardState(
          term: Term(numbers.0),
          vote: MemberID(numbers.1),
          commit: LogIndex(numbers.2)
        )
      )
    case Kind.snapshot:
      let numbers = try Self.numbers(data)
      self = .snapshot(index: LogIndex(numbers.0), term: Term(numbers.1))
    default:
      return nil
    }
  }

  /// The numbers in the fields 1 to 3.
  private static func numbers(
    _ data: UnsafeRawBufferPointer
  ) throws(DecodeError) -> (UInt64, UInt64, UInt64) {
    var numbers: (UInt64, UInt64, UInt64) = (0, 0, 0)
    var scanner = WireScanner(data)
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (1, .varint(let number)): numbers.0 = number
      case (2, .varint(let number)): numbers.1 = number
      case (3, .varint(let number)): numbers.2 = number
      default: break
      }
    }
    return numbers
  }
}

extension EtcdEntry {
  /// Reads a `raftpb.Entry`.
  fileprivate init(_ bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    var scanner = WireScanner(bytes)
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (1, .varint(let number)): type = number
      case (2, .varint(let number)): term = Term(number)
      case (3, .varint(let number)): index = LogIndex(number)
      case (4, .content(let content)): data = content
      default: break
      }
    }
    guard index > .zero, index.rawValue <= EtcdContent.indexMax else { throw .malformed }
  }
}
