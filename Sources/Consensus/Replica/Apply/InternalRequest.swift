import MartletBase
import MartletProto
import MartletRaft

/// The top level of an entry's `InternalRaftRequest`; the request itself stays encoded.
struct InternalRequest {
  /// Where the answer goes; `.none` when the proposer was not this process.
  private(set) var handle = RequestHandle.none
  /// Whether a member proposed this by itself, for no client: see `ProposalBatch.append`. This follows
  /// from the entry alone, so it is the same on every member and on replay.
  private(set) var isFromMember = false
  private(set) var operation: ReplicatedOperation?
  /// The number of a message field that this build does not know, if there is one.
  private(set) var unknownField: Int?
  /// The encoded request of `operation`, valid as long as the bytes it was found in.
  private(set) var request = UnsafeRawBufferPointer(start: nil, count: 0)
  /// The encoded `CorruptionReport`, empty when there is none; valid as long as `request`.
  private(set) var corruption = UnsafeRawBufferPointer(start: nil, count: 0)
  /// The proposer's name, empty when there is none; valid as long as `request`.
  private(set) var username = UnsafeRawBufferPointer(start: nil, count: 0)
  /// The opposite of `Proposer.isAuthor`.
  private(set) var isNameBorrowed = false
  /// The auth revision of the proposer's token.
  private(set) var authRevision: UInt64 = 0
  /// The leader's clock; `.unknown` in an entry without a stamp.
  private(set) var time = Timestamp.unknown
  /// The committed entry that holds the request; nil if it was read from other bytes.
  private(set) var index: LogIndex?

  /// Reads the request of a committed entry, which must outlive the result. Nil for other kinds of entries.
  init?(of entry: Entry, epoch: UInt64) {
    guard case .normal(let bytes) = entry.payload else { return nil }
    self = bytes.withUnsafeBytes { InternalRequest($0, epoch: epoch) }
    index = entry.index
  }

  /// Reads the top level of `bytes`. What follows a malformed field is ignored, on every member alike.
  init(_ bytes: UnsafeRawBufferPointer, epoch: UInt64) {
    var id = RequestHandle(rawValue: 0)
    var isOurs = false
    var scanner = WireScanner(bytes)
    while let field = try? scanner.next() {
      switch (field.number, field.value) {
      case (ProposalBatch.idField, .varint(let number)):
        id = RequestHandle(rawValue: number)
      case (ProposalBatch.timeField, .varint(let number)):
        time = Timestamp(milliseconds: Int64(clamping: number))
      case (ProposalBatch.headerField, .content(let header)):
        isOurs = readHeader(header) == epoch
      case (ProposalBatch.corruptionField, .content(let content)):
        corruption = content
      case (let number, .content(let content)):
        guard let operation = ReplicatedOperation(rawValue: number) else {
          unknownField = number
          break
        }
        self.operation = operation
        request = content
      default:
        break
      }
    }
    isFromMember = id == .none
    if isOurs { handle = id }
  }

  /// Whether a peer may have the leader propose these bytes. An unknown operation would stop every member, and only the
  /// leader decides about the feature level and the time.
  static func mayBeForwarded(_ bytes: UnsafeRawBufferPointer) -> Bool {
    let request = InternalRequest(bytes, epoch: 0)
    return request.operation != nil && request.time == .unknown && isWellFormed(bytes)
      && FeatureLevel.Requirement(entry: bytes) == nil
  }

  /// An incomplete last field would combine with the stamp that the leader appends, and could give any time.
  private static func isWellFormed(_ bytes: UnsafeRawBufferPointer) -> Bool {
    var scanner = WireScanner(bytes)
    do throws(DecodeError) {
      while try scanner.next() != nil {}
      return true
    } catch {
      return false
    }
  }

  /// The handle in an encoded request, whichever process made it.
  static func handle(in bytes: UnsafeRawBufferPointer) -> RequestHandle {
    var scanner = WireScanner(bytes)
    while let field = try? scanner.next() {
      if field.number == ProposalBatch.idField, case .varint(let number) = field.value {
        return RequestHandle(rawValue: number)
      }
    }
    return RequestHandle(rawValue: 0)
  }

  /// Reads a `RequestHeader` and returns its `ID`.
  private mutating func readHeader(_ header: UnsafeRawBufferPointer) -> UInt64? {
    var epoch: UInt64?
    var scanner = WireScanner(header)
    while let field = try? scanner.next() {
      switch (field.number, field.value) {
      case (1, .varint(let number)): epoch = number
      case (2, .content(let name)): username = name
      case (3, .varint(let number)): authRevision = number
      case (ProposalBatch.borrowedNameField, .varint(let number)): isNameBorrowed = number != 0
      default: break
      }
    }
    return epoch
  }
}
