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
    guard !member.status.progress.isLagging else { return call.sendElsewhere() }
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

  /// Has `finish` end all calls. The caller must flush.
  func endAll(_ finish: (ServerCall) -> Void) {
    for id in exchange(&streams, with: []) {
      if let call = calls.call(id) { finish(call) }
    }
  }
}
