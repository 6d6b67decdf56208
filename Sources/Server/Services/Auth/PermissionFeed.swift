import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The Permissions service of one event loop, which tells proxies when to discard their caches. Confined to its event loop.
final class PermissionFeed: PermissionsService {
  private let calls: RPCServerLoop
  private let member: LocalMember
  private var streams: Set<CallID> = []

  init(_ calls: RPCServerLoop, _ member: LocalMember) {
    self.calls = calls
    self.member = member
  }

  func changes(
    _ request: IncomingMessage<Martletpb.PermissionChangesRequest.View>,
    _ call: ServerCall
  ) {
    guard !member.isStopping else { return call.finish(RPCStatus(.serverStopped)) }
    streams.insert(call.id)
    call.sendHeaders()
  }

  func callCancelled(_ call: ServerCall) {
    streams.remove(call.id)
  }

  func announceChange() {
    for id in streams {
      // A client that is behind has yet to read an earlier message.
      guard let call = calls.call(id), call.isWritable else { continue }
      call.send { _ in }
    }
  }

  /// Ends all calls, because the member stops.
  func endAll() {
    for id in exchange(&streams, with: []) { calls.call(id)?.finish(RPCStatus(.serverStopped)) }
    calls.flush()
  }
}
