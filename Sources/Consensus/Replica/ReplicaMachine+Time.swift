import MartletAuth
package import MartletBase
import MartletMVCC
import MartletProto
package import MartletRaft

// The leader stamps an entry whenever its clock shows another millisecond than in its previous stamp. An entry without a
// stamp has the time of the entry before it, and so has one whose stamp is earlier (`ReplicatedTables.clock`).
extension ReplicaMachine {
  /// A request of up to this size is copied to add the stamp. A larger one is preceded by an entry with only the stamp.
  private static let stampedBytesMax = 4 << 10

  /// Proposes requests as the leader. `requests` must not be empty.
  func proposeWithTime(_ requests: [SharedBytes]) throws(ProposeError) {
    guard tables.featureLevel >= .changeStream, wallClock != .unknown,
      lastStamp != (raft.term, wallClock)
    else {
      try raft.propose(requests)
      return
    }
    var requests = requests
    let isSmall = requests[0].count <= Self.stampedBytesMax
    var stamped = ByteWriter(capacity: (isSmall ? requests[0].count : 0) + 16)
    if isSmall { requests[0].withUnsafeBytes { stamped.append($0) } }
    stamped.append(field: ProposalBatch.timeField, varint: wallClock.milliseconds)
    requests.replaceSubrange(
      0..<(isSmall ? 1 : 0),
      with: CollectionOfOne(SharedBytes(stamped.takeBlock(nextCapacity: 0)))
    )
    try raft.propose(requests)
    lastStamp = (raft.term, wallClock)
  }

  /// Records the time and author of the revisions that applying `request` has made.
  @inline(__always)
  func noteOrigin(
    of operation: ReplicatedOperation,
    _ request: InternalRequest,
    after previous: Revision
  ) {
    // A range compaction can skip revisions, but changes no key.
    guard tables.clock != .unknown, tables.featureLevel >= .changeStream,
      operation != .rangeCompaction
    else { return }
    // A name counts only if `authorize` has checked it.
    let isFromUser = tables.auth.isEnabled && !request.isFromMember && !request.isNameBorrowed
    store.noteOrigin(
      after: previous,
      time: tables.clock,
      author: isFromUser ? request.username : UnsafeRawBufferPointer(start: nil, count: 0),
      isExpiry: operation == .leaseMaintenance
    )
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
