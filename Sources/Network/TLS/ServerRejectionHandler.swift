import MartletBase
import NIOCore
import NIOSSL
import NIOTLS

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Follows a client's TLS handler in the pipeline until the server's first bytes arrive, and
/// converts errors until then to a `ConnectionFault`. In TLS 1.3, a server rejects a client
/// only after the handshake. Confined to the event loop.
final class ServerRejectionHandler: ChannelInboundHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer

  /// Why the server's certificates were rejected.
  private let verdict: ChainVerdict
  /// Whether the client has a certificate to present.
  private let isCertificateShown: Bool
  /// The expiry of that certificate, in seconds since 1970.
  private let expiry: Int?
  private let names: ClientTLSNames
  private var isHandshakeComplete = false

  init(_ verdict: ChainVerdict, isCertificateShown: Bool, expiry: Int?, _ names: ClientTLSNames) {
    self.verdict = verdict
    self.isCertificateShown = isCertificateShown
    self.expiry = expiry
    self.names = names
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    context.fireChannelRead(data)
    context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if case .handshakeCompleted = event as? TLSUserEvent { isHandshakeComplete = true }
    context.fireUserInboundEventTriggered(event)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    var error = error
    // A server without TLS resets the connection if it closes it before it has read all that we sent.
    if !isHandshakeComplete, (error as? IOError)?.errnoCode == ECONNRESET {
      error = NIOSSLError.handshakeFailed(.sslError([.eofDuringHandshake]))
    }
    guard error is NIOSSLError || error is BoringSSLError else {
      context.fireErrorCaught(error)
      return
    }
    var fault: ConnectionFault =
      verdict.trouble?.fault
      ?? FailureText.fault(ofServer: error, isCertificateShown: isCertificateShown, names)
    if verdict.trouble == nil, let expiry, expiry < WallClock.seconds() {
      fault.reason += "; our certificate expired at \(WallClock.text(expiry))"
    }
    context.fireErrorCaught(fault)
  }
}
