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
    var isRestricted: Bool = false
    let admission: PublishedAuth.Stamp? = loop.admit(call) { user in
      isRestricted = !user.isRoot
      return keys.allSatisfy { key in key.withUnsafeBytes { user.permitsWriting($0) } }
    }
    guard admission != nil else { return }
    let viewer: AuthName? = isRestricted ? call.clientRequest.map { AuthName($0.user) } ?? [] : nil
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
      var response = Martletpb.ListLimitsResponse(header: shared.responseHeader)
      if keys.isEmpty {
        let auth: AuthState = shared.auth.current
        response.limits = limiter.list(at: shared).limits.filter { use in
          viewer.map { use.limit?.concerns(user: $0, in: auth) == true } ?? true
        }
        if !response.limits.isEmpty { await LimitService.addPeers(to: &response, shared) }
      } else {
        response.limits = LimitService.uses(in: shared.store, of: keys).map {
          .init(limit: $0.limit, bytes: Int64($0.used.bytes), keys: Int64($0.used.keys))
        }
      }
      loop.calls.respond(id, response)
    }
  }

  private static func uses(in store: Store, of keys: [[UInt8]]) -> [PrefixUse] {
    store.prefixUses().filter { use in keys.contains { $0.starts(with: use.limit.name) } }
  }

  /// Sums the rejections, and takes the rates and the watches of the busiest member.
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
      for resource in LimitResource.allCases where resource.isPerSecond || resource == .watches {
        response.limits[position][resource] = max(
          response.limits[position][resource],
          use[resource]
        )
      }
      response.limits[position].rejections &+= use.rejections
    }
  }
}

extension Martletpb.Limit {
  /// Whether this is the limit of the user, of one of its roles, or of a prefix that has keys within its permissions.
  fileprivate func concerns(user: AuthName, in auth: AuthState) -> Bool {
    let roles: [AuthName] = auth.user(user)?.roles ?? []
    switch subject {
    case .user: return name == user
    case .role: return roles.contains(name)
    default:
      return roles.contains { role in
        auth.role(role)?.permissions.contains { $0.overlaps(prefix: name) } == true
      }
    }
  }
}

extension Permission {
  fileprivate func overlaps(prefix: [UInt8]) -> Bool {
    if key.starts(with: prefix) { return true }
    return key.lexicographicallyPrecedes(prefix)
      && (rangeEnd == [0] || prefix.lexicographicallyPrecedes(rangeEnd))
  }
}
