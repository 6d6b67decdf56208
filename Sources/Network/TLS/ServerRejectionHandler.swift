import NIOCore
import NIOSSL

/// Stands behind a client's TLS until the server has said something. What goes wrong meanwhile goes on as a
/// `TLSError` with the cause in words: in TLS 1.3 a server refuses its client only after the handshake.
/// Confined to the event loop.
final class ServerRejectionHandler: ChannelInboundHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer

  /// Why the server's certificates were refused.
  private let verdict: ChainVerdict
  /// Whether this side has a certificate to show.
  private let isCertificateShown: Bool
  /// The expiry of that certificate, in seconds since 1970.
  private let expiry: Int?
  private let names: ClientTLSNames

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

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    guard error is NIOSSLError || error is BoringSSLError else {
      context.fireErrorCaught(error)
      return
    }
    var reason =
      verdict.trouble?.reason
      ?? FailureText.text(ofServer: error, isCertificateShown: isCertificateShown, names)
    if verdict.trouble == nil, let expiry, expiry < WallClock.seconds() {
      reason += "; our certificate expired at \(WallClock.text(expiry))"
    }
    context.fireErrorCaught(TLSError.failed(reason))
  }
}
