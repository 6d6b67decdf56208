package import MartletBase
import MartletProto
package import MartletRaft

/// Adds the leader's time to the entries that it proposes.
///
/// The leader stamps an entry whenever its clock shows a different millisecond than its previous stamp. An entry without a
/// stamp, or with an earlier one, has the time of the preceding entry (`ReplicatedTables.clock`).
struct EntryStamper {
  /// A request of up to this size is copied to add the stamp. A larger one is preceded by an entry with only the stamp.
  private static let stampedBytesMax = 4 << 10

  /// The last stamp that this member has proposed, and its term.
  private var last = (term: Term.zero, time: Timestamp.unknown)

  func isDue(_ time: Timestamp, in term: Term) -> Bool { time != .unknown && last != (term, time) }

  mutating func noteProposed(_ time: Timestamp, in term: Term) { last = (term, time) }

  /// Returns `requests`, which must not be empty, with a stamp in the first entry.
  static func stamping(_ requests: [SharedBytes], with time: Timestamp) -> [SharedBytes] {
    let isSmall = requests[0].count <= stampedBytesMax
    var writer = ByteWriter(capacity: (isSmall ? requests[0].count : 0) + 16)
    if isSmall { requests[0].withUnsafeBytes { writer.append($0) } }
    writer.append(field: ProposalBatch.timeField, varint: time.milliseconds)
    let stamped: [SharedBytes] = [SharedBytes(writer.finish())]
    guard isSmall else { return stamped + requests }
    guard requests.count > 1 else { return stamped }
    guard isFirstSignificant(requests) else { return stamped + requests.dropFirst() }
    // The others would keep the original of the copy in memory, which Raft's limits do not count.
    let others: ByteBlock = ProposalBatch.block(of: Array(requests.dropFirst()))
    return stamped + ProposalBatch.requests(in: others)
  }

  /// Whether the first request is more than an eighth of all.
  private static func isFirstSignificant(_ requests: [SharedBytes]) -> Bool {
    requests.reduce(0) { $0 + $1.count } < 8 * requests[0].count
  }
}

extension Entry {
  /// The leader's stamp in this entry; `.unknown` if it has none.
  package var stamp: Timestamp {
    guard case .normal(let bytes) = payload else { return .unknown }
    return bytes.withUnsafeBytes { InternalRequest($0, epoch: 0).time }
  }
}

extension Timestamp {
  /// The metadata key of `ReplicatedTables.clock`: 8 bytes, little-endian.
  package static let metadataKey = "replica.clock"

  func encoded() -> [UInt8] { withUnsafeBytes(of: milliseconds.littleEndian) { [UInt8]($0) } }

  package init(decoding bytes: [UInt8]) {
    self.init(milliseconds: bytes.reversed().reduce(0) { $0 << 8 | Int64($1) })
  }
}
