import DequeModule
package import MartletBase
package import MartletInternalProto
package import MartletProto
import MartletRaft

/// Collects from peers the entries that the backup lacks and that are older than this member's log.
///
/// A member that was added, repaired or far behind got a snapshot instead of these entries. If it becomes the leader before
/// they are uploaded, only its peers hold them. The owner makes the calls: while there is a `next` request, it passes the
/// response to `receive`. It then hands the result to `ReplicaMachine.finishBackfill`.
package struct LogBackfill: Sendable {
  /// How often a peer is asked that does not respond, or has not applied the entries yet.
  private static let attemptsMax = 5

  /// The entries after `needed` must be found. Those after `wanted` are taken too, if the peer has them.
  private let wanted: LogIndex
  private let needed: LogIndex
  private let end: LogIndex
  /// The peers that may still have the entries; the first is asked next.
  private var peers: Deque<(id: MemberID, failures: Int)>
  /// The memory that further entries may take.
  private var spareBytes: Int
  private(set) var entries: [Entry] = []
  /// The term of the entry before `entries`.
  private(set) var previousTerm = Term.zero

  init(wanted: LogIndex, needed: LogIndex, end: LogIndex, peers: [MemberID], bytesMax: Int) {
    self.wanted = min(wanted, needed)
    self.needed = needed
    self.end = end
    self.peers = Deque(peers.map { (id: $0, failures: 0) })
    spareBytes = bytesMax
  }

  /// The call to make; nil when all entries are collected, or cannot be.
  package var next: (peer: MemberID, request: Martletpb.AppliedEntriesRequest)? {
    let after = entries.last?.index ?? wanted
    guard after < end, spareBytes >= 0, let peer = peers.first else { return nil }
    return (peer.id, Martletpb.AppliedEntriesRequest(after: after.rawValue, through: end.rawValue))
  }

  /// Takes the response to `next`; nil if the call has failed. Returns whether the owner should pause before the next call.
  package mutating func receive(_ response: Martletpb.AppliedEntriesResponse?) -> Bool {
    if let response, append(response) { return false }
    guard let peer = peers.popFirst() else { return false }
    let isFinal = response.map { $0.appliedIndex >= end.rawValue } ?? false
    if !isFinal, peer.failures + 1 < Self.attemptsMax {
      peers.append((peer.id, peer.failures + 1))
    }
    return peers.first?.failures ?? 0 > 0
  }

  /// Returns false, and changes nothing, unless the response continues the entries. Members agree on committed entries, so
  /// one peer can continue what another has begun.
  private mutating func append(_ response: Martletpb.AppliedEntriesResponse) -> Bool {
    guard let first = response.entries.first, first.index > 0 else { return false }
    var last = LogIndex(first.index - 1)
    if let known = entries.last {
      guard known.index == last, known.term == Term(response.previousTerm) else { return false }
    } else {
      guard wanted <= last, last <= needed else { return false }
    }
    var page: [Entry] = []
    for message in response.entries {
      guard last < end, let entry = Entry(message), entry.index == last + 1 else { return false }
      page.append(entry)
      last = entry.index
    }
    if entries.isEmpty { previousTerm = Term(response.previousTerm) }
    entries += page
    spareBytes -= BackupHold.memory(count: page.count, bytes: page.reduce(0) { $0 + $1.size })
    return true
  }
}

extension Entry {
  fileprivate init?(_ message: Raftpb.Entry) {
    guard let kind = UInt8(exactly: message.type.rawValue),
      let payload = Payload(kind: kind, data: SharedBytes(message.data))
    else { return nil }
    self.init(term: Term(message.term), index: LogIndex(message.index), payload: payload)
  }
}
