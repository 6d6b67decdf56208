import MartletAuth
import MartletMVCC
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The Limits service of one event loop.
final class LimitService: LimitsService {
  private let loop: RequestLoop
  private let limiter: Limiter

  init(loop: RequestLoop, _ limiter: Limiter) {
    self.loop = loop
    self.limiter = limiter
  }

  func callCancelled(_ call: ServerCall) {}

  func setLimit(_ request: IncomingMessage<Martletpb.SetLimitRequest.View>, _ call: ServerCall) {
    let message = Martletpb.SetLimitRequest(request.view)
    if let problem = message.limit.map(\.problem) ?? "the request has no limit" {
      return call.finish(RPCStatus(.invalidLimit, details: problem))
    }
    // A member of the previous release would apply such an entry differently.
    if message.limit?.isOfLevel9 == true, loop.shared.status.featureLevel < .teams {
      return call.finish(RPCStatus(.featureLevelTooLow))
    }
    message.encoded().withUnsafeBytes { loop.proposals.send(.setLimit, $0, call) }
  }

  func listLimits(_ request: IncomingMessage<Martletpb.ListLimitsRequest.View>, _ call: ServerCall)
  {
    let keys: [[UInt8]] = Martletpb.ListLimitsRequest(request.view).keys
    let admission: PublishedAuth.Stamp? = loop.admit(call) { user in
      keys.isEmpty
        ? user.isRoot : keys.allSatisfy { key in key.withUnsafeBytes { user.permitsWriting($0) } }
    }
    guard admission != nil else { return }
    let loop = loop
    let id = call.id
    let limiter = limiter
    Task {
      let shared = loop.shared
      if shared.status.role.canConfirmReads,
        let failure = await shared.local.linearizableReadFailure()
      {
        return loop.calls.finishCall(id, RPCStatus(failure))
      }
      var response = limiter.list(in: shared.store)
      response.header = shared.responseHeader
      if !keys.isEmpty {
        response.limits = LimitService.uses(in: shared.store, of: keys).map {
          .init(limit: $0.limit, bytes: Int64($0.used.bytes), keys: Int64($0.used.keys))
        }
      } else if !response.limits.isEmpty {
        await LimitService.addPeers(to: &response, shared)
      }
      loop.calls.respond(id, response)
    }
  }

  private static func uses(in store: Store, of keys: [[UInt8]]) -> [PrefixUse] {
    store.prefixUses().filter { use in keys.contains { $0.starts(with: use.limit.name) } }
  }

  /// Sums the rejections, and takes the rate and the watches of the busiest member.
  private static func addPeers(
    to response: inout Martletpb.ListLimitsResponse,
    _ shared: MemberContext
  ) async {
    let (shares, missing) = await LoadReporter.fromPeers(shared) {
      (peer, options) async throws(RPCError) in
      try await peer.memberLimits(Martletpb.ListLimitsRequest(), options: options)
    }
    response.missing = missing
    let labels = response.limits.enumerated().map { ($1.limit?.label, $0) }
    let positions = Dictionary(uniqueKeysWithValues: labels)
    for use in shares.flatMap(\.1.limits) {
      guard let position = positions[use.limit?.label] else { continue }
      response.limits[position].rate = max(response.limits[position].rate, use.rate)
      response.limits[position].watches = max(response.limits[position].watches, use.watches)
      response.limits[position].rejections &+= use.rejections
    }
  }
}
