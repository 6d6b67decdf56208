import MartletBase
import MartletMembership
import MartletPeer
import MartletRPC
import MartletRPCServer
import MartletRaft
package import MartletReplica
package import MartletThreads

// Requests that depend on the leader.
extension LocalMember {
  /// The error for a request that began at `begin` and has timed out. As with all timeouts, the request may
  /// have been applied, or may still be.
  package func timeoutReason(since begin: MonotonicTime) -> RequestError {
    let elected = status.leaderSince
    let election = 2 * electionTimeoutNanoseconds
    let lost = elected.nanoseconds > election ? elected.nanoseconds - election : 0
    if begin.nanoseconds > lost && begin < elected { return .timeoutLeaderFailure }
    let leader = status.current.leader
    // The request may have gone to a leader that was lost meanwhile.
    if leader == .none { return begin < status.leaderlessSince ? .timeout : .deadlineExceeded }
    if leader == memberID {
      return isConnectedToQuorum(since: begin) ? .timeout : .timeoutConnectionLost
    }
    return isConnected(leader, since: begin) ? .timeout : .timeoutConnectionLost
  }

  private func isConnected(_ member: MemberID, since begin: MonotonicTime) -> Bool {
    peers.connectedSince(member).map { $0 <= begin.nanoseconds } ?? false
  }

  private func isConnectedToQuorum(since begin: MonotonicTime) -> Bool {
    let voters = status.memberList.members.filter { !$0.isLearner }
    let connected = voters.count { $0.id == memberID || isConnected($0.id, since: begin) }
    return connected * 2 > voters.count
  }

  /// Calls the leader, and returns nil if that fails. A slow network does not end the call before `deadline`,
  /// but a change of the leader does, so that the caller can turn to the new one at once.
  func callLeader<Response: Sendable>(
    _ leader: MemberID,
    until deadline: MonotonicTime,
    _ body: @escaping @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Response
  ) async -> Response? {
    let timeout = Duration.nanoseconds(Int64(clamping: deadline.nanoseconds(since: .now)))
    return await withTaskGroup(of: Response?.self) { group in
      group.addTask { try? await self.peers.call(leader, timeout: timeout, body) }
      group.addTask {
        // Most calls end before the first check.
        repeat {
          guard await Task.pause(for: Self.leaderCheckInterval) else { break }
        } while self.status.current.leader == leader && !self.isStopping
        return nil
      }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
  }

  private static let leaderCheckInterval = Duration.milliseconds(100)

  /// If this member is the leader, transfers leadership, so that the others need not wait for an election after it has stopped.
  /// `LeadershipPolicy` limits the attempts, each of which takes at most about an election timeout.
  package func handOverLeadership() async {
    let event = LeadershipEvent.stopping(isDamaged: status.integrity.damage != nil)
    while status.current.role == .leader, !status.current.readsAreLocal {
      guard await transferLeadership(event) == .failed else { return }
    }
  }

  /// Reports a cause to leave, and waits for the outcome of the transfer.
  package func transferLeadership(_ event: LeadershipEvent) async -> LeadershipTransfer.Outcome {
    await replica.ask(ifStopped: .notLeader) {
      .transferLeadership(event, patienceNanoseconds: electionTimeoutNanoseconds, $0)
    }
  }
}
