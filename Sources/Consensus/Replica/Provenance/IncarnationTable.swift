package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletRaft

/// Why a process may not act for its member.
package enum IncarnationObjection: Sendable, Equatable {
  /// It belongs to a copy of the cluster, or this member does.
  case otherLineage
  /// Another data directory has taken its place.
  case replaced
}

extension Martletpb.Incarnation {
  /// The step of `moves` for a directory that has taken over the address of another. No number of moves of the other reaches it.
  package static let takeOverMoves: UInt64 = 1 << 32

  package static func address(of urls: [String]) -> String { urls.sorted().joined(separator: " ") }

  package var urls: [ServerURL] {
    address.split(separator: " ").prefix(MemberTable.urlCountMax)
      .compactMap { try? ServerURL(String($0)) }
  }

  /// Compares only hosts and ports: the same process receives there with or without TLS.
  package func isAt(_ other: String) -> Bool {
    let own: Set<String> = Set(urls.map { "\($0.host):\($0.port)" })
    return own == Set(Self(address: other).urls.map { "\($0.host):\($0.port)" })
  }

  /// The order is total, so that all members choose the same one of two concurrent claims.
  package func succeeds(_ other: Self) -> Bool {
    (number, moves, address) > (other.number, other.moves, other.address)
  }
}

// Decides which process counts for a member ID. `Management/PROVENANCE.md` has the argument.
extension Martletpb.IncarnationTable {
  package static let unknownLineage: UInt64 = 0
  package static let originalLineage: UInt64 = 1

  /// The table of a member that keeps none, such as a pod or a standby.
  package static let original = Self(lineage: originalLineage)

  /// The lineage, with an unknown one taken for the original.
  package var presumedLineage: UInt64 { max(lineage, Self.originalLineage) }

  package func incarnation(of id: UInt64) -> Martletpb.Incarnation? {
    own?.memberID == id ? own : peers.first { $0.memberID == id }
  }

  /// Only one process receives at an address, so an incarnation at the known address counts even if its record is lost or old.
  package func isReplaced(_ incarnation: Martletpb.Incarnation) -> Bool {
    guard let known = self.incarnation(of: incarnation.memberID) else { return false }
    return known.address != incarnation.address && known.succeeds(incarnation)
  }

  /// Nil if this member may exchange messages with the owner of `other`.
  package func objection(to other: Self) -> IncarnationObjection? {
    guard other.lineage == Self.unknownLineage || other.lineage == presumedLineage else {
      return .otherLineage
    }
    return other.own.map(isReplaced) == true ? .replaced : nil
  }

  /// Records that the peers have reached this directory, which fences a former one at another address.
  package mutating func noteReached(at address: String, inOtherFiles: Bool) {
    lineage = presumedLineage
    if inOtherFiles || own?.address != address {
      own?.moves &+= Martletpb.Incarnation.takeOverMoves
    }
    own?.address = address
  }

  /// Takes the later incarnations from the table of an admitted peer. Returns whether that has fenced a process.
  @discardableResult
  package mutating func learn(from other: Self) -> Bool {
    var hasFenced = false
    for incarnation in other.peers + (other.own.map { [$0] } ?? []) where record(incarnation) {
      hasFenced = true
    }
    return hasFenced
  }

  /// Records an incarnation unless a later one is known. Returns whether that has fenced a process.
  @discardableResult
  package mutating func record(_ incarnation: Martletpb.Incarnation) -> Bool {
    let known: Martletpb.Incarnation = self.incarnation(of: incarnation.memberID) ?? .init()
    guard incarnation.number > 0 || incarnation.moves > 0, incarnation.succeeds(known) else {
      return false
    }
    if incarnation.memberID == own?.memberID {
      if incarnation.address == known.address { own = incarnation }
      return false
    }
    peers.removeAll { $0.memberID == incarnation.memberID }
    guard peers.count < MemberTable.memberCountMax else { return false }
    peers.insert(incarnation, at: peers.count { $0.memberID < incarnation.memberID })
    return incarnation.number > known.number || incarnation.moves == 0
  }
}

extension ReplicaCall {
  /// The replica's part of the response to a copy of the member `id`.
  package static func incarnationReport(for id: MemberID) -> Self
  where Response == Martletpb.IncarnationReport {
    Self { machine in
      let progress = machine.raft.role == .leader ? machine.raft.progress : []
      return Martletpb.IncarnationReport(
        bounds: machine.raft.stateForRepair.encoded(),
        acknowledgedIndex: progress.first { $0.id == id }?.match.rawValue ?? 0
      )
    }
  }
}
