package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletRaft

/// Why a process may not act for its member.
package enum HolderObjection: Sendable, Equatable {
  /// It belongs to a copy of the cluster, or this member does.
  case otherLineage
  /// Another data directory has taken its place.
  case replaced
}

extension Martletpb.Holder {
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
    (generation, moves, address) > (other.generation, other.moves, other.address)
  }
}

// Decides which process counts for a member ID. `Management/PROVENANCE.md` has the argument.
extension Martletpb.HolderTable {
  package static let unknownLineage: UInt64 = 0
  package static let originalLineage: UInt64 = 1

  /// Stands for a peer of a release that sends no table.
  package static let earlierRelease = Self(lineage: originalLineage)

  /// The lineage, with an unknown one taken for the original.
  package var presumedLineage: UInt64 { max(lineage, Self.originalLineage) }

  package func holder(of id: UInt64) -> Martletpb.Holder? {
    own?.memberID == id ? own : peers.first { $0.memberID == id }
  }

  /// Only one process receives at an address, so a holder at the known address counts even if its record is lost or old.
  package func isReplaced(_ holder: Martletpb.Holder) -> Bool {
    guard let known = self.holder(of: holder.memberID) else { return false }
    return known.address != holder.address && known.succeeds(holder)
  }

  /// Nil if this member may exchange messages with the owner of `other`.
  package func objection(to other: Self) -> HolderObjection? {
    guard other.lineage == Self.unknownLineage || other.lineage == presumedLineage else {
      return .otherLineage
    }
    return other.own.map(isReplaced) == true ? .replaced : nil
  }

  /// Records that the peers have reached this directory, which fences a former one at another address.
  package mutating func noteReached(at address: String, inOtherFiles: Bool) {
    lineage = presumedLineage
    if inOtherFiles || own?.address != address { own?.moves &+= Martletpb.Holder.takeOverMoves }
    own?.address = address
  }

  /// Takes the later holders from the table of an admitted peer. Returns whether that has fenced a process.
  @discardableResult
  package mutating func learn(from other: Self) -> Bool {
    var shutsOut = false
    for holder in other.peers + (other.own.map { [$0] } ?? []) where record(holder) {
      shutsOut = true
    }
    return shutsOut
  }

  /// Records a holder unless a later one is known. Returns whether that has fenced a process.
  @discardableResult
  package mutating func record(_ holder: Martletpb.Holder) -> Bool {
    let known: Martletpb.Holder = self.holder(of: holder.memberID) ?? .init()
    guard holder.generation > 0 || holder.moves > 0, holder.succeeds(known) else { return false }
    if holder.memberID == own?.memberID {
      if holder.address == known.address { own = holder }
      return false
    }
    peers.removeAll { $0.memberID == holder.memberID }
    guard peers.count < MemberTable.memberCountMax else { return false }
    peers.insert(holder, at: peers.count { $0.memberID < holder.memberID })
    return holder.generation > known.generation || holder.moves == 0
  }
}

extension ReplicaCall {
  /// The replica's part of the response to a claimant of the member `id`.
  package static func holderReport(for id: MemberID) -> Self
  where Response == Martletpb.HolderReport {
    Self { machine in
      let progress = machine.raft.role == .leader ? machine.raft.progress : []
      return Martletpb.HolderReport(
        bounds: machine.raft.stateForRepair.encoded(),
        acknowledgedIndex: progress.first { $0.id == id }?.match.rawValue ?? 0
      )
    }
  }
}
