import MartletSockets
package import NIOCore
import NIOPosix

/// An HTTP GET for a page that a member serves, such as /metrics, on a connection of its own.
///
/// It uses HTTP/1.0, so the body ends with the connection and no field has to be parsed. That spares the users of the
/// client library the compilation of NIOHTTP1.
package struct PageRequest: Sendable {
  enum Failure: Error, CustomStringConvertible {
    case timedOut
    case tooLong

    var description: String {
      self == .timedOut ? "the HTTP request timed out" : "the HTTP response is too large"
    }
  }

  /// The maximum size of a response, with its head, in bytes.
  private static let responseBytesMax = 16 << 20

  private let path: String
  private let address: RPCAddress

  package init(_ path: String, at address: RPCAddress) {
    self.path = path
    self.address = address
  }

  /// Returns the body of the response, or nil when its status is not 200. `setup` installs TLS, which must not
  /// offer HTTP/2. `ConnectionFault` describes the errors.
  package func send(
    on eventLoop: any EventLoop,
    connectTimeout: TimeAmount,
    timeout: TimeAmount,
    setup: @escaping @Sendable (any Channel) throws -> Void
  ) async throws -> [UInt8]? {
    let host = if case .host(let host, _) = address { host } else { "localhost" }
    let request = "GET \(path) HTTP/1.0\r\nHost: \(host.contains(":") ? "[\(host)]" : host)\r\n\r\n"
    let promise = eventLoop.makePromise(of: [UInt8].self)
    let bootstrap = ClientBootstrap.dialing(on: eventLoop)
      .connectTimeout(min(timeout, connectTimeout))
      .channelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try setup(channel)
          try channel.pipeline.syncOperations.addHandler(
            PageCollector(promise, bytesMax: Self.responseBytesMax)
          )
        }
      }
    let connecting =
      switch address {
      case .host(let host, let port): bootstrap.connect(host: host, port: port)
      case .unix(let path): bootstrap.connect(unixDomainSocketPath: path)
      }
    connecting.whenSuccess { channel in
      let timer = channel.eventLoop.scheduleTask(in: timeout) {
        promise.fail(Failure.timedOut)
        channel.close(promise: nil)
      }
      channel.closeFuture.whenComplete { _ in timer.cancel() }
      channel.writeAndFlush(ByteBuffer(string: request), promise: nil)
    }
    connecting.whenFailure { promise.fail($0) }
    return Self.body(of: try await promise.futureResult.get())
  }

  private static func body(of response: [UInt8]) -> [UInt8]? {
    let statusStart = "HTTP/1.1 ".utf8.count
    guard response.dropFirst(statusStart).starts(with: "200".utf8),
      let end = response.firstRange(of: Array("\r\n\r\n".utf8))
    else { return nil }
    return Array(response[end.upperBound...])
  }
}

/// Collects what arrives until the connection ends. Confined to the event loop.
private final class PageCollector: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private let promise: EventLoopPromise<[UInt8]>
  private let bytesMax: Int
  private var bytes: [UInt8] = []

  init(_ promise: EventLoopPromise<[UInt8]>, bytesMax: Int) {
    self.promise = promise
    self.bytesMax = bytesMax
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    bytes.append(contentsOf: unwrapInboundIn(data).readableBytesView)
    guard bytes.count <= bytesMax else {
      promise.fail(PageRequest.Failure.tooLong)
      return context.close(promise: nil)
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    promise.fail(error)
    context.close(promise: nil)
  }

  func channelInactive(context: ChannelHandlerContext) {
    promise.succeed(bytes)
    context.fireChannelInactive()
  }
}
