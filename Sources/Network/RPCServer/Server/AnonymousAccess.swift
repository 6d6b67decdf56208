import MartletBase
import MartletHTTP2
import MartletRPC
package import NIOCore

/// The access of a client without a certificate on a listener that requires one for everything
/// else: a few gRPC calls, with small messages, for a short time. All its other requests are
/// rejected before any service, token check or HTTP handler sees them.
package final class AnonymousAccess: Sendable {
  /// The paths of the allowed methods.
  private let methods: Set<String>
  /// The text of every rejection.
  fileprivate let reason: String
  private let lifetime: TimeAmount

  let messageBytesMax = 16 << 10
  private static let concurrentStreamsMax: UInt32 = 16
  /// HTTP/2's initial window.
  private static let windowBytes: UInt32 = 65_535

  package init(methods: Set<String>, reason: String, lifetime: TimeAmount = .seconds(30)) {
    self.methods = methods
    self.reason = reason
    self.lifetime = lifetime
  }

  fileprivate func allows(_ path: String) -> Bool { methods.contains(path) }

  /// The response to any HTTP/1 request, including an upgrade to a WebSocket.
  var http1Response: ByteBuffer {
    ByteBuffer(
      string: "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain; charset=utf-8\r\n"
        + "Content-Length: \(reason.utf8.count + 1)\r\nConnection: close\r\n\r\n\(reason)\n"
    )
  }

  func limit(_ configuration: HTTP2Configuration) -> HTTP2Configuration {
    var limited = configuration
    limited.concurrentStreamsMax = min(limited.concurrentStreamsMax, Self.concurrentStreamsMax)
    limited.initialWindowBytes = Self.windowBytes
    limited.connectionWindowBytes = Self.windowBytes
    return limited
  }

  func limitLifetime(of channel: any Channel) {
    let end = channel.eventLoop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
    channel.closeFuture.whenComplete { _ in end.cancel() }
  }
}

extension ServerConnection {
  /// The tag of a rejected plain request whose body is discarded until it ends.
  static let forbiddenTag = -2

  /// Rejects a request whose headers are complete, unless `restriction` allows it. Returns whether it was rejected.
  func rejectsAnonymous(_ slot: CallSlot, _ stream: HTTP2Stream, endStream: Bool) -> Bool {
    guard let restriction else { return false }
    let isCall = slot.contentType == .grpc && slot.isPost
    if isCall, slot.method >= 0, restriction.allows(loop.methods[slot.method].info.path) {
      return false
    }
    if isCall {
      let status = RPCStatus(.unauthenticated, restriction.reason)
      refuse(slot, stream, ResponseHeaders.trailersOnly(status), code: status.code)
      return true
    }
    let isHead = slot.metadata.value(named: ":method").map { String($0) } == "HEAD"
    loop.closeSlot(slot)
    if endStream || isHead {
      sendForbidden(stream, hasBody: !isHead)
    } else {
      // Some clients, such as curl, lose a response that arrives while they send.
      stream.tag = Self.forbiddenTag
    }
    return true
  }

  func sendForbidden(_ stream: HTTP2Stream, hasBody: Bool) {
    guard let restriction, let http2 else { return }
    stream.tag = Self.endedTag
    let headers = HeaderBlock([(":status", "403"), ("content-type", "text/plain; charset=utf-8")])
    http2.sendHeaders(stream, headers, endStream: !hasBody)
    if hasBody {
      http2.write(stream, SharedBytes(Array("\(restriction.reason)\n".utf8)))
      http2.endStream(stream)
    }
    loop.touch(self)
  }
}
