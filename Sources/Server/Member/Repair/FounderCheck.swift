import MartletBase
import MartletInternalProto
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletRepair
import MartletReplica
import MartletThreads
import NIOCore
import Synchronization

/// Finds out whether a founder without data has lost its data directory, when its start could not because its peers were
/// down. Until the member has a leader, it ignores a candidate with log entries unless that candidate has confirmed that
/// this member has never started. Thread-safe.
final class FounderCheck: Sendable {
  private let isPending: Atomic<Bool>
  private let confirming = Mutex<Set<MemberID>>([])

  private static let interval = Duration.milliseconds(50)
  private static let callTimeout = TimeAmount.seconds(1)

  init(isPending: Bool) {
    self.isPending = Atomic(isPending)
  }

  /// The messages that the replica may receive.
  func admitted(_ messages: [RaftMessage]) -> [RaftMessage] {
    guard isPending.load(ordering: .relaxed) else { return messages }
    let confirming = confirming.withLock { $0 }
    return messages.filter {
      ($0.kind != .vote && $0.kind != .preVote) || $0.index == .zero || confirming.contains($0.from)
    }
  }

  /// The background job.
  func run(_ member: LocalMember) async {
    guard isPending.load(ordering: .relaxed) else { return }
    await withDiscardingTaskGroup { group in
      for peer in member.others { group.addTask { await self.ask(peer, member) } }
    }
    guard !Task.isCancelled, member.status.integrity.damage == nil else { return }
    isPending.store(false, ordering: .relaxed)
  }

  /// Returns when the peer has responded, or the member has had a leader.
  private func ask(_ peer: MemberID, _ member: LocalMember) async {
    var timeout = GrowingTimeout(Self.callTimeout)
    repeat {
      let state = try? await member.peers.call(peer, timeout: Duration(timeout.current)) {
        peer,
        options throws(RPCError) in
        try await peer.clusterState(Martletpb.ClusterStateRequest(), options: options)
      }
      if state == nil { timeout.noteExpiry() }
      // With a leader, the member may have published its client URLs in this run.
      guard member.status.leaderSince.nanoseconds == 0 else { return }
      guard let state else { continue }
      let own = state.members.first { $0.id == member.memberID.rawValue }
      guard own?.memberAttributes?.clientURLs.isEmpty ?? true else {
        return member.status.integrity.report(Damage(RepairCause.lostEntries))
      }
      confirming.withLock { _ = $0.insert(peer) }
      return
    } while await Task.pause(for: Self.interval)
  }
}
