import NIOCore
import NIOSSL
import NIOTLS

/// Stands behind TLS until the handshake is done and the client's certificate is accepted, and then removes
/// itself. Closes the connection when the handshake takes too long or the certificate is refused. Confined
/// to the event loop.
///
/// Before the handshake is done a connection holds no more than TLS itself lets a peer send: the
/// library bounds handshake messages, and nothing is read that it does not consume. While the names of
/// a certificate are looked up, nothing more is read, and what came with the handshake waits.
final class HandshakeHandler: ChannelDuplexHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer
  typealias InboundOut = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  private enum State {
    case handshaking
    /// Names are being looked up. What came meanwhile, and whether somebody wants to read on.
    case waiting(held: [NIOAny], wantsRead: Bool)
    /// The connection is being closed: whatever comes is thrown away.
    case refused
    case open
  }

  /// The server's name that the client wants to reach; empty if it says none. For the log only.
  private var serverName = ""
  /// The most characters that a domain name may have.
  private static let serverNameLengthMax = 255
  private let handler: NIOSSLServerHandler
  private let material: ServerTLSContext
  /// Why the client's certificates were refused.
  private let verdict: ChainVerdict
  private let identity: (@Sendable (String) -> any Sendable)?
  private let tls: ServerTLS
  private var timeout: Scheduled<Void>?
  private var state = State.handshaking

  init(
    handler: NIOSSLServerHandler,
    material: ServerTLSContext,
    verdict: ChainVerdict,
    identity: (@Sendable (String) -> any Sendable)?,
    tls: ServerTLS
  ) {
    self.handler = handler
    self.material = material
    self.verdict = verdict
    self.identity = identity
    self.tls = tls
  }

  func note(serverName: String) {
    self.serverName = String(serverName.prefix(Self.serverNameLengthMax))
  }

  func handlerAdded(context: ChannelHandlerContext) {
    let channel = context.channel
    timeout = context.eventLoop.assumeIsolated().scheduleTask(in: ServerTLS.handshakeTimeout) {
      self.tls.log.refused(channel, self.serverName, "the handshake timed out")
      channel.close(promise: nil)
    }
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    end()
  }

  func channelInactive(context: ChannelHandlerContext) {
    end()
    context.fireChannelInactive()
  }

  private func end() {
    timeout?.cancel()
    timeout = nil
    if case .waiting = state { state = .refused }
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    guard case .handshaking = state, case .handshakeCompleted = event as? TLSUserEvent else {
      context.fireUserInboundEventTriggered(event)
      return
    }
    let address = context.channel.remoteAddress?.ipAddress
    let client: ClientCertificatePolicy.Client
    do {
      client = try material.check.check(
        handler.peerCertificate,
        from: address,
        now: WallClock.seconds()
      )
    } catch {
      refuse(context, error)
      return
    }
    guard let address, !client.unprovenNames.isEmpty else {
      open(context, client, event)
      return
    }
    state = .waiting(held: [], wantsRead: false)
    tls.addressNames.ask(
      client.unprovenNames,
      address,
      patience: ServerTLS.handshakeTimeout,
      on: context.eventLoop
    ).assumeIsolated().whenSuccess { answer in
      self.answered(answer, context, client, event, address)
    }
  }

  private func answered(
    _ answer: AddressNameVerifier.Answer,
    _ context: ChannelHandlerContext,
    _ client: ClientCertificatePolicy.Client,
    _ event: Any,
    _ address: String
  ) {
    // The connection may be gone since.
    guard case .waiting(let held, let wantsRead) = state else { return }
    switch answer {
    case .mismatch: refuse(context, .address(address, isNoneOf: client.unprovenNames))
    case .busy: refuse(context, CertificateRejection(reason: "too many DNS lookups in progress"))
    case .match:
      let channel = context.channel
      open(context, client, event, held)
      // Behind the gate, which is gone by now.
      if wantsRead { channel.read() }
    }
  }

  private func open(
    _ context: ChannelHandlerContext,
    _ client: ClientCertificatePolicy.Client,
    _ event: Any,
    _ held: [NIOAny] = []
  ) {
    state = .open
    timeout?.cancel()
    timeout = nil
    let isCertified = tls.settings.admitsAnonymousClients && handler.peerCertificate != nil
    if let name = client.commonName ?? (isCertified ? "" : nil), let identity {
      context.fireUserInboundEventTriggered(identity(name))
    }
    context.fireUserInboundEventTriggered(event)
    for data in held { context.fireChannelRead(data) }
    if !held.isEmpty { context.fireChannelReadComplete() }
    context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
  }

  private func refuse(_ context: ChannelHandlerContext, _ refusal: CertificateRejection) {
    state = .refused
    tls.log.refused(context.channel, serverName, refusal.reason)
    context.close(promise: nil)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    switch state {
    case .waiting(let held, let wantsRead):
      state = .waiting(held: held + [data], wantsRead: wantsRead)
    case .open: context.fireChannelRead(data)
    // Nothing comes before the handshake is done.
    case .handshaking, .refused: break
    }
  }

  func read(context: ChannelHandlerContext) {
    if case .waiting(let held, _) = state {
      state = .waiting(held: held, wantsRead: true)
    } else {
      context.read()
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    if case .refused = state {
      context.close(promise: nil)
      return
    }
    state = .refused
    if FailureText.isDeparture(error) {
      tls.log.departed(context.channel)
    } else {
      let reason = verdict.trouble?.reason ?? FailureText.text(error)
      tls.log.refused(context.channel, serverName, reason)
    }
    context.close(promise: nil)
  }
}
