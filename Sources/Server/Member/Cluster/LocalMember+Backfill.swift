package import MartletBase
package import MartletInternalProto
import MartletPeer
package import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads

// The calls between members for a `LogBackfill`.
extension LocalMember {
  private static let backfillSilenceTimeout = Duration.seconds(3)

  /// Nil if the call fails.
  package func ask(
    _ id: MemberID,
    _ request: Martletpb.AppliedEntriesRequest
  ) async -> Martletpb.AppliedEntriesResponse? {
    try? await peers.download(from: id, silenceTimeout: Self.backfillSilenceTimeout) {
      peer,
      options throws(RPCError) in
      try await peer.appliedEntries(request, options: options)
    }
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
