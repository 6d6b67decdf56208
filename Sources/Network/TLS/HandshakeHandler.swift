import MartletX509
import NIOCore
import NIOSSL
import NIOTLS

/// Follows the TLS handler in the pipeline until the handshake is complete and the client's
/// certificate is accepted, and then removes itself. Closes the connection when the handshake times
/// out or the certificate is rejected. Confined to the event loop.
///
/// Memory is bounded during the handshake: the library limits the size of handshake messages, and
/// nothing is read that it does not consume. While the names in a certificate are being resolved,
/// reading is paused, and data that arrived with the handshake is buffered.
final class HandshakeHandler: ChannelDuplexHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer
  typealias InboundOut = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  private enum State {
    case handshaking
    /// Names are being resolved. Holds the data received meanwhile, and whether a read was
    /// requested.
    case waiting(held: [NIOAny], wantsRead: Bool)
    /// The connection is being closed, and further input is discarded.
    case refused
    case open
  }

  /// The server name that the client requested by SNI, or empty. Only for the log.
  private var serverName = ""
  /// The most characters that a domain name may have.
  private static let serverNameLengthMax = 255
  private let handler: NIOSSLServerHandler
  private let material: ServerTLSContext
  /// Why the client's certificates were rejected.
  private let verdict: ChainVerdict
  private let identity: ServerTLS.Announcer?
  private let tls: ServerTLS
  /// The client's own certificate, once the handshake is complete.
  private var certificate: Certificate?
  private var timeout: Scheduled<Void>?
  private var state = State.handshaking

  init(
    handler: NIOSSLServerHandler,
    material: ServerTLSContext,
    verdict: ChainVerdict,
    identity: ServerTLS.Announcer?,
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
    let limit =
      tls.settings.servesPeers ? ServerTLS.peerHandshakeTimeout : ServerTLS.handshakeTimeout
    timeout = context.eventLoop.assumeIsolated().scheduleTask(in: limit) {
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
    let address = context.channel.remoteAddress?.ipAddress.map(HostNames.canonical)
    let client: ClientCertificatePolicy.Client
    do throws(CertificateRejection) {
      certificate = try handler.peerCertificate.map(Certificate.presented)
      client = try material.check.check(certificate, from: address, now: WallClock.seconds())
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
    // The connection may have been closed meanwhile.
    guard case .waiting(let held, let wantsRead) = state else { return }
    switch answer {
    case .mismatch: refuse(context, .address(address, isNoneOf: client.unprovenNames))
    case .busy: refuse(context, CertificateRejection(reason: "too many DNS lookups in progress"))
    case .match:
      let channel = context.channel
      open(context, client, event, held)
      // This handler has been removed, so it no longer blocks the read.
      if wantsRead { channel.read() }
    }
  }

  private func open(
    _ context: ChannelHandlerContext,
    _ client: ClientCertificatePolicy.Client,
    _ event: Any,
    _ held: [NIOAny] = []
  ) {
    do throws(CertificateRejection) {
      try track(context.channel)
    } catch {
      return refuse(context, error)
    }
    state = .open
    timeout?.cancel()
    timeout = nil
    let isCertified = tls.settings.admitsAnonymousClients && certificate != nil
    if let name = client.commonName ?? (isCertified ? "" : nil), let identity {
      context.fireUserInboundEventTriggered(
        identity(name, certificate?.serialText ?? "")
      )
    }
    context.fireUserInboundEventTriggered(event)
    for data in held { context.fireChannelRead(data) }
    if !held.isEmpty { context.fireChannelReadComplete() }
    context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
  }

  /// Subjects the connection to later reviews of its certificate. Throws if files that were reloaded during the handshake
  /// reject it.
  private func track(_ channel: any Channel) throws(CertificateRejection) {
    guard let verifier = tls.material.verifier, let certificate else { return }
    let chain = verdict.chain ?? tls.connections.chain(ofResumed: certificate)
    if verifier !== material.verifier { try verifier.verify(chain, now: WallClock.seconds()) }
    tls.connections.add(channel, presenting: chain, acceptedBy: verifier)
  }

  private func refuse(_ context: ChannelHandlerContext, _ refusal: CertificateRejection) {
    state = .refused
    noteRejection(context.channel, refusal.reason)
    context.close(promise: nil)
  }

  private func noteRejection(_ channel: any Channel, _ reason: String) {
    tls.log.refused(channel, serverName, reason)
    guard let verifier = material.verifier,
      let chain = verdict.chain ?? certificate.map(tls.connections.chain(ofResumed:))
    else { return }
    tls.connections.noteRejection(of: chain, by: verifier, now: WallClock.seconds())
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    switch state {
    case .waiting(let held, let wantsRead):
      state = .waiting(held: held + [data], wantsRead: wantsRead)
    case .open: context.fireChannelRead(data)
    // No data arrives before the handshake is complete.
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
      noteRejection(context.channel, verdict.trouble?.reason ?? FailureText.text(error))
    }
    context.close(promise: nil)
  }
}
