import Logging
import MartletBase
import MartletInternalProto
import MartletProto
import MartletRPC
import MartletReplica
import MartletThreads

/// Runs the member's `EntryComparison`, and logs what it could not compare. The check is always on.
package struct HashChecker: Sendable {
  private let member: LocalMember

  package init(member: LocalMember) {
    self.member = member
  }

  /// Compares until the task is cancelled.
  package func run() async {
    var uncompared: [MemberID] = []
    await EntryComparison(member).run {
      let current = member.uncomparedMembers
      for other in current where !uncompared.contains(other) {
        member.logger.warning(
          "a member's data has not been compared recently",
          metadata: ["member": "\(other)"]
        )
      }
      uncompared = current
    }
  }

  private static let initialTriesMax = 100
  private static let initialPause = Duration.milliseconds(50)

  /// Compares this member's data with that of all others that respond, whoever leads. Throws `StartError` unless
  /// `HashPoll.admission` lets it serve.
  package func checkBeforeServing() async throws {
    guard !member.others.isEmpty else { return }
    for _ in 0..<Self.initialTriesMax {
      if let poll = await EntryComparison(member).pollForAdmission() {
        return try member.admit(poll)
      }
      // This member is still behind the others, or they do not respond.
      try await Task.sleep(for: Self.initialPause)
    }
    member.logger.warning("this member's data could not be compared with another member's")
  }

  /// Responds to a peer's `HashAtIndex`.
  static func answer(
    _ request: Martletpb.HashAtIndexRequest,
    _ mailbox: Mailbox<ReplicaThread.Input>
  ) async throws(RPCStatus) -> Martletpb.HashAtIndexResponse {
    guard let response = await mailbox.call(.respond(to: request)) ?? nil else {
      throw .unavailable("the member is stopping")
    }
    return response
  }
}
