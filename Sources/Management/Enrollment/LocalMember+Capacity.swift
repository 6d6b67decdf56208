import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

extension LocalMember {
  /// Why this learner must not become a voter with its quota or its memory; nil if it may.
  func quotaObjection(_ configuration: ServerConfiguration) async -> String? {
    let leader = try? await peers.call(status.current.leader, timeout: .seconds(10)) {
      (peer, options) async throws(RPCError) in
      try await peer.report(Martletpb.MemberReportRequest(), options: options)
    }
    guard let leader, let bytesUsed = await replica.call(.bytesUsed()) else {
      return "asking the leader for its quota"
    }
    if leader.space?.isMemoryFull != true, await replica.call(.isMemoryFull()) == true {
      return "this member's memory is too small for the cluster's data; see `martletctl status`"
    }
    let rules: SpaceRules = EffectiveSettings(configuration, status.settings).space
    let quotaBytes: Int? = leader.quotaBytes > 0 ? Int(leader.quotaBytes) : nil
    guard rules.restricts(bytesUsed: bytesUsed, quotaBytes: quotaBytes) else { return nil }
    return "this member's quota is too small for the cluster's data; see `martletctl status`"
  }
}
