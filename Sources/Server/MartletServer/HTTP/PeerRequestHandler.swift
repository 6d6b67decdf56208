import MartletBase
import MartletEnrollment
import MartletInternalProto
import MartletMVCC
import MartletMember
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletServices
import MartletStorage
import Synchronization

/// Passes requests on the peer port to the member, from the time it can answer until it stops.
/// Thread-safe.
///
/// It is made before the rest of the member, which needs the peer transport, which in turn needs a
/// handler for requests.
final class PeerRequestHandler: HTTPHandler, Sendable {
  /// The parts of the member that handle requests.
  struct Parts: Sendable {
    let member: MemberContext
    let port: PeerPort
    let v2TakeOver: V2TakeOver
    let reporter: MemberReporter
    let loops: LoopTable
    let settings: any MemberSettingSource
  }

  private let installed = Mutex<Parts?>(nil)

  /// Starts to handle requests, or with nil stops to.
  func install(_ parts: Parts?) {
    installed.withLock { $0 = parts }
  }

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard let parts = try? parts() else {
      return HTTPResponse(status: 503, text: "the member is not ready\n")
    }
    return await parts.port.respond(to: request)
  }

  private func parts() throws(PeerRefusal) -> Parts {
    guard let parts = installed.withLock({ $0 }) else { throw RPCStatus(.serverStopped) }
    return parts
  }

  private static func fromLeader<Response>(_ response: Response?) throws(PeerRefusal) -> Response {
    guard let response else { throw RPCStatus(.notLeader) }
    return response
  }

  private func hashKV(
    _ request: Etcdserverpb.HashKVRequest
  ) async throws(PeerRefusal) -> Etcdserverpb.HashKVResponse {
    let hasher = try parts().member.hasher
    do throws(RequestError) {
      let hash = try await hasher.hash(at: Revision(request.revision))
      var response = Etcdserverpb.HashKVResponse()
      response.hash = hash.hash
      response.compactRevision = hash.compactRevision.rawValue
      response.hashRevision = hash.hashRevision.rawValue
      return response
    } catch {
      throw RPCStatus(error)
    }
  }

  /// The handlers of requests about membership, leases, stores and reports.
  var requests: PeerRequests {
    var requests = PeerRequests()
    requests.clusterState = { [self] (request, from) async throws(PeerRefusal) in
      let parts = try parts()
      let member: LocalMember = parts.member.local
      var state = member.clusterState
      let limitBytes: Int = parts.member.memory.plan.limitBytes ?? 0
      if from != .none { state.memoryLimitBytes = Int64(limitBytes) }
      state.v2Offer = parts.v2TakeOver.offer
      state.incarnationReport = try await member.place.respond(to: request, member)
      return state
    }
    requests.memberPromote = { [self] (request, _) async throws(PeerRefusal) in
      try await parts().member.local.promote(request)
    }
    requests.leaseRenew = { [self] (request, _) async throws(PeerRefusal) in
      try Self.fromLeader(await parts().member.leaderLeases.answer(request))
    }
    requests.leaseTimeToLive = { [self] (request, _) async throws(PeerRefusal) in
      try Self.fromLeader(await parts().member.leaderLeases.answer(request))
    }
    requests.hashKV = { [self] (request, _) async throws(PeerRefusal) in
      try await hashKV(request)
    }
    requests.report = { [self] (_, _) async throws(PeerRefusal) in
      try await parts().reporter.report()
    }
    requests.top = { [self] (request, _) async throws(PeerRefusal) in
      try await parts().loops.load.memberTop(request)
    }
    requests.slow = { [self] (request, _) async throws(PeerRefusal) in
      try await parts().loops.load.memberSlow(request)
    }
    requests.limits = { [self] (_, _) async throws(PeerRefusal) in
      let parts = try parts()
      return parts.loops.limiter.list(at: parts.member)
    }
    requests.settings = { [self] (request, _) async throws(PeerRefusal) in
      try await parts().settings.report(after: request.version)
    }
    requests.checkSetting = { [self] (request, _) async throws(PeerRefusal) in
      let proposed: Martletpb.Setting = request.proposed ?? .init()
      let refusal = try await parts().settings.refusal(of: proposed, after: request.version)
      return Martletpb.CheckSettingResponse(refusal: refusal ?? "")
    }
    requests.issue = { [self] (request, from) async throws(PeerRefusal) in
      guard let registrar = try parts().member.registrar else { throw Registrar.unmanaged }
      return try await registrar.respond(to: request.0, from: from, commonName: request.1)
    }
    requests.credentials = { [self] (request, from) async throws(PeerRefusal) in
      guard let registrar = try parts().member.registrar else { throw Registrar.unmanaged }
      return try registrar.respond(to: request.0, from: from, commonName: request.1)
    }
    return requests
  }
}
