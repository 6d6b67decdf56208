import MartletBase
import MartletInternalProto
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
package import MartletReplica
import MartletThreads

/// Tells the replica the memory limits of the other members, so that a leader keeps no more data than they can hold.
///
/// A member that is down or far behind cannot ask for a compaction itself, so its last known limit counts until it is removed.
/// Followers ask too, because any of them may lead by then.
package struct PeerMemoryMonitor: Sendable {
  private struct Limit: Equatable {
    /// Nil if the member reports no limit.
    let memory: MemoryAllowance?
  }

  private let member: LocalMember
  private let quota: StoreQuota

  private static let interval: Duration = .seconds(1)
  private static let timeout: Duration = .seconds(2)
  /// A limit changes only with a restart, so a known one is asked for once in this many intervals.
  private static let refreshRounds: Int = 60

  package init(member: LocalMember, quota: StoreQuota) {
    self.member = member
    self.quota = quota
  }

  /// Runs until the task is cancelled.
  package func run() async {
    var known: [MemberID: Limit] = [:]
    var round: Int = 0
    while await Task.waitForTick(every: Self.interval) {
      round += 1
      guard member.status.role.mayContactPeers, member.status.hasLeader else { continue }
      var found: [MemberID: Limit] = [:]
      for other in member.status.memberList.members where other.id != member.memberID {
        found[other.id] = known[other.id]
        // An operator who has added memory waits for the alarm to clear.
        let isDue: Bool = round % Self.refreshRounds == 0 || quota.memory.isPeerFull
        guard known[other.id] == nil || isDue else { continue }
        if let limit = await limit(of: other.id) { found[other.id] = limit }
      }
      guard found != known else { continue }
      known = found
      await member.replica.call(.notePeerMemory(known.compactMapValues(\.memory)))
    }
  }

  /// Nil if the member does not respond.
  private func limit(of id: MemberID) async -> Limit? {
    do throws(RPCError) {
      let report: Martletpb.MemberReport = try await member.peers.call(id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.report(Martletpb.MemberReportRequest(), options: options)
      }
      let bytes = Int(report.memory?.limitBytes ?? 0)
      return Limit(memory: MemoryPlan(limitBytes: bytes > 0 ? bytes : nil).data)
    } catch {
      return nil
    }
  }
}
