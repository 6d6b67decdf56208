import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// MemberList: returns the registered proxies as if they were the members, so that clients that update
/// their endpoints continue to use proxies.
extension ProxyLoop {
  func answerMemberList(_ request: Etcdserverpb.MemberListRequest, _ call: ServerCall) {
    guard !configuration.resolverPrefix.isEmpty else {
      return respond(to: call, registrations: Etcdserverpb.RangeResponse())
    }
    let key = configuration.registrationPrefix
    let found: EventLoopFuture<Etcdserverpb.RangeResponse> = upstream.query(
      "/etcdserverpb.KV/Range",
      Etcdserverpb.RangeRequest(key: key, rangeEnd: ProxyNamespace(key).end),
      metadata: upstream.forwarding(CallIdentity(call).metadata),
      timeout: nil
    )
    found.assumeIsolated().whenComplete { result in
      switch result {
      case .success(let registrations): self.respond(to: call, registrations: registrations)
      case .failure(let error): call.finish((error as? RPCError)?.status ?? .internal("\(error)"))
      }
    }
  }

  /// Responds with the registered proxies, or with this one when there are none.
  private func respond(to call: ServerCall, registrations: Etcdserverpb.RangeResponse) {
    let prefixBytes = configuration.registrationPrefix.count
    var proxies = registrations.kvs.map { pair in
      let address = String(decoding: pair.key.dropFirst(prefixBytes), as: UTF8.self)
      return (try? JSONDocument.decode(Registration.self, from: pair.value))
        ?? Registration(address: address, name: "")
    }
    if proxies.isEmpty {
      proxies = [Registration(address: configuration.advertisedURL, name: configuration.hostName)]
    }
    let members = proxies.map { Etcdserverpb.Member(name: $0.name, clientURLs: [$0.address]) }
    let response = Etcdserverpb.MemberListResponse(header: registrations.header, members: members)
    call.respond { response.encode(into: &$0) }
  }
}
