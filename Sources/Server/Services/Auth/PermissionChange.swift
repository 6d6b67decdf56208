import MartletAuth
import MartletBase
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// Completes a grant or revocation for a role that has the same key range several times, as roles from etcd can.
///
/// A log entry changes only the first of the duplicates, on members of all releases. So the others are revoked by further
/// entries, one after the other, before the client gets its response. Confined to its event loop.
final class PermissionChange: StreamAnswers {
  private let loop: RequestLoop
  private let revocation: Etcdserverpb.AuthRoleRevokePermissionRequest
  /// The client's request if it is a grant.
  private let grant: [UInt8]?
  /// Whether the entry in flight is the grant.
  private var isGranting: Bool

  /// Returns nil when one entry is enough.
  init?(_ operation: ReplicatedOperation, _ request: UnsafeRawBufferPointer, on loop: RequestLoop) {
    var revocation = Etcdserverpb.AuthRoleRevokePermissionRequest()
    if operation == .authRoleGrantPermission {
      guard let grant = try? Etcdserverpb.AuthRoleGrantPermissionRequest(decoding: request),
        let permission = grant.perm
      else { return nil }
      revocation.role = grant.name
      revocation.key = permission.key
      revocation.rangeEnd = permission.rangeEnd
    } else {
      guard let decoded = try? Etcdserverpb.AuthRoleRevokePermissionRequest(decoding: request)
      else { return nil }
      revocation = decoded
    }
    self.loop = loop
    self.revocation = revocation
    isGranting = operation == .authRoleGrantPermission
    grant = operation == .authRoleGrantPermission ? Array(request) : nil
    // Before the baseline, this member may not have all of etcd's entries yet.
    guard loop.shared.status.awaitsBaseline || count > 1 else { return nil }
  }

  /// How often the role has the key range now.
  private var count: Int {
    let role: AuthRole? = loop.callers.state.role(AuthName(revocation.role.utf8))
    return role?.indices(ofKey: revocation.key, rangeEnd: revocation.rangeEnd).count ?? 0
  }

  /// Takes the responses for a call whose request was proposed, unless the call has failed already.
  func follow(_ call: CallID) {
    if loop.calls.call(call) != nil { loop.proposals.streamAnswers[call] = self }
  }

  func take(_ answer: ReplyQueue.Answer, _ call: ServerCall) -> Bool {
    let id = call.id
    switch answer {
    case .failure(let error):
      call.finish(RPCStatus(error))
    case .pieces:
      preconditionFailure("the response to a change of a role has no key-value pairs")
    case .message(let response):
      if count > (grant == nil ? 0 : 1) {
        isGranting = false
        revocation.encoded().withUnsafeBytes {
          loop.proposals.send(.authRoleRevokePermission, $0, call)
        }
      } else if let grant, !isGranting {
        isGranting = true
        grant.withUnsafeBytes { loop.proposals.send(.authRoleGrantPermission, $0, call) }
      } else {
        call.respond { $0.append(response) }
        return false
      }
    }
    return loop.calls.call(id) != nil
  }
}
