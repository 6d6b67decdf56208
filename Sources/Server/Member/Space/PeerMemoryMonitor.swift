import MartletBase
import MartletInternalProto
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads

/// Tells the replica the memory limits of the other members, so that a leader keeps no more history than they can hold.
///
/// A member that is down or far behind cannot ask for a compaction itself, so its last known limit counts until it is removed.
/// Followers ask too, because any of them may lead by then.
package struct PeerMemoryMonitor: Sendable {
  private let member: LocalMember

  private static let interval: Duration = .seconds(1)
  private static let timeout: Duration = .seconds(2)
  /// A limit changes only with a restart, so a known one is asked for once in this many intervals.
  private static let refreshRounds: Int = 60

  package init(member: LocalMember) {
    self.member = member
  }

  /// Runs until the task is cancelled.
  package func run() async {
    var limits: [MemberID: Int] = [:]
    var round: Int = 0
    while await Task.pause(for: Self.interval) {
      round += 1
      guard member.status.role.mayContactPeers, member.status.hasLeader else { continue }
      var found: [MemberID: Int] = [:]
      for other in member.status.memberList.members where other.id != member.memberID {
        found[other.id] = limits[other.id]
        guard limits[other.id] == nil || round % Self.refreshRounds == 0 else { continue }
        if let limit = await limitBytes(of: other.id) { found[other.id] = limit }
      }
      guard found != limits else { continue }
      limits = found
      await member.replica.call(.notePeerMemory(limitBytes: limits.values.sorted()))
    }
  }

  /// 0 if the member reports no limit, and nil if it does not respond.
  private func limitBytes(of id: MemberID) async -> Int? {
    do throws(RPCError) {
      let report: Martletpb.MemberReport = try await member.peers.call(id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.report(Martletpb.MemberReportRequest(), options: options)
      }
      return Int(report.memory?.limitBytes ?? 0)
    } catch {
      return error.status.code == .unimplemented ? 0 : nil
    }
  }
}
