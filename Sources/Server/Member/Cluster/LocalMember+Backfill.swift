import MartletBase
import MartletPeer
import MartletProto
import MartletRPC
package import MartletReplica
import MartletThreads

// The calls between members for a `LogBackfill`.
extension LocalMember {
  private static let backfillCallTimeout = Duration.seconds(3)
  private static let backfillRetryPause = Duration.milliseconds(500)

  /// Makes the calls that `backfill` asks for, until it is complete, has failed, or the member stops.
  package func run(_ backfill: LogBackfill) async -> LogBackfill {
    var backfill = backfill
    while !isStopping, let next = backfill.next {
      let request = next.request
      let response = try? await peers.call(next.peer, timeout: Self.backfillCallTimeout) {
        peer,
        options throws(RPCError) in
        try await peer.appliedEntries(request, options: options)
      }
      if backfill.receive(response) { try? await Task.sleep(for: Self.backfillRetryPause) }
    }
    return backfill
  }

  static func respond(
    to request: Martletpb.AppliedEntriesRequest,
    _ mailbox: Mailbox<ReplicaThread.Input>
  ) async throws(RPCStatus) -> Martletpb.AppliedEntriesResponse {
    guard let response = await mailbox.call(.respond(to: request)) else {
      throw .unavailable("the member is stopping")
    }
    return response
  }
}
