import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// Handles the calls of all clients. Confined to the event loop. A proxy has only one event loop,
/// because only then can all watches of a range, and all renewals of a lease, share one upstream
/// request.
final class ProxyLoop: @unchecked Sendable {
  // Sendable only so that a reference can be passed to the event loop. Everything is used only there.

  let configuration: ProxyConfiguration
  let namespace: ProxyNamespace
  let upstream: Upstream
  let watches: ProxyWatchHub
  let renewals: RenewalHub
  private(set) var cache: ResponseCache
  private let cacheGuard: CacheGuard
  /// The newest revision in a read response. Used only when serializable reads are ordered.
  private var revisionSeen: Int64 = 0
  private var forwarded: [CallID: ForwardedCall] = [:]

  init(_ configuration: ProxyConfiguration, upstream: Upstream) {
    self.configuration = configuration
    self.upstream = upstream
    namespace = ProxyNamespace(configuration.namespace)
    cache = ResponseCache(
      entriesMax: configuration.cacheEntriesMax,
      bytesMax: upstream.memory.plan.proxyCacheBytesMax
    )
    watches = ProxyWatchHub(upstream: upstream, namespace: namespace)
    renewals = RenewalHub(upstream: upstream)
    cacheGuard = CacheGuard(upstream)
    cacheGuard.invalidate = { [weak self] in self?.cache.removeAll() }
  }

  /// Gives the cache its share of a new memory limit.
  func follow(_ plan: MemoryPlan) {
    upstream.eventLoop.assertInEventLoop()
    cache.resize(bytesMax: plan.proxyCacheBytesMax)
  }

  /// Otherwise the responses of forwarded calls are only copied.
  var decodesResponses: Bool { !namespace.isEmpty || configuration.ordersSerializableReads }

  /// Answers a call with a single request from the cache, or forwards it. Throws when the request
  /// cannot be decoded.
  func forward(
    _ method: ProxiedMethod,
    _ message: UnsafeRawBufferPointer,
    _ call: ServerCall
  ) throws(DecodeError) {
    upstream.eventLoop.assertInEventLoop()
    let identity = CallIdentity(call)
    guard message.count <= configuration.sendBytesMax else {
      let limit = configuration.sendBytesMax
      call.finish(
        RPCStatus(
          .resourceExhausted,
          "grpc: trying to send message larger than max (\(message.count) vs. \(limit))"
        )
      )
      return
    }
    let effect = try CacheEffect(method.kind, message, identity)
    if !configuration.ordersSerializableReads, case .read(let key, let isServed) = effect, isServed
    {
      if let answer = cache.answer(to: key) { return call.respond(message: answer) }
      cacheGuard.activate()
    }
    cache.apply(effect)
    let request = try namespace.addPrefix(message, of: method.kind)
    let forwardedCall = ForwardedCall(self, call, method, request, effect, epoch: cache.epoch)
    forwarded[call.id] = forwardedCall
    pass(forwardedCall)
  }

  /// Sends the request of a call to a server.
  private func pass(_ call: ForwardedCall) {
    let upstreamCall = UpstreamCall(
      headers: upstream.headers(
        call.method.info.path,
        metadata: upstream.forwarding(call.call.headers),
        timeout: call.call.deadline.map { max($0 - .now(), .nanoseconds(1)) }
      ),
      sink: call
    )
    call.upstream = upstreamCall
    upstreamCall.send(call.request)
    upstreamCall.halfClose()
    upstream.start(upstreamCall)
  }

  /// The client has cancelled a call. Only calls that may take long are cancelled at the server,
  /// too; the responses to others are dropped. Otherwise a client that leaves with many open calls
  /// would cause many stream resets on the shared connection, which servers take for an attack.
  func cancelForwarded(_ call: ServerCall) {
    upstream.eventLoop.assertInEventLoop()
    guard let forwardedCall = forwarded[call.id] else { return }
    let method = forwardedCall.method
    guard method.info.responseStreaming || method.kind == .lock || method.kind == .campaign else {
      return
    }
    forwarded[call.id] = nil
    forwardedCall.upstream?.cancel()
  }

  /// The server has ended the call.
  func ended(_ call: ForwardedCall, answer: SharedBytes?, _ status: RPCStatus) {
    upstream.eventLoop.assertInEventLoop()
    if configuration.ordersSerializableReads, let answer, isStale(answer, call.effect) {
      return askAnother(call)
    }
    forwarded[call.call.id] = nil
    // This is also done after a failure, because the server may have carried out the write.
    if call.effect.isWrite { cache.apply(call.effect) }
    guard status == .ok else {
      call.call.finish(status)
      return
    }
    if let answer {
      if case .read(let key, _) = call.effect, call.epoch == cache.epoch, cacheGuard.isActive {
        cache.add(answer, to: key)
      }
      call.call.respond(message: answer)
    } else if call.method.info.responseStreaming {
      call.call.finish(.ok)
    } else {
      call.call.finish(.internal("cardinality violation: received no response message"))
    }
  }
}

/// Ordering of serializable reads: their revisions never go back, whichever server answers.
extension ProxyLoop {
  /// The number of attempts per endpoint to get a newer response.
  private static let attemptsPerEndpoint = 5

  /// Whether the response to a serializable read has an older revision than an earlier response.
  /// Otherwise remembers its revision.
  private func isStale(_ answer: SharedBytes, _ effect: CacheEffect) -> Bool {
    guard case .read(_, let isSerializable) = effect,
      let response = try? Etcdserverpb.RangeResponse(decoding: answer.array)
    else { return false }
    let revision = response.header?.revision ?? 0
    if isSerializable, revision < revisionSeen { return true }
    revisionSeen = max(revisionSeen, revision)
    return false
  }

  private func askAnother(_ call: ForwardedCall) {
    call.staleAnswers += 1
    guard call.staleAnswers <= Self.attemptsPerEndpoint * upstream.endpoints.count else {
      forwarded[call.call.id] = nil
      let text = "no cluster members have a revision higher than the previously received revision"
      call.call.finish(RPCStatus(.unknown, "etcdclient: \(text)"))
      return
    }
    upstream.useNextEndpoint()
    pass(call)
  }
}
