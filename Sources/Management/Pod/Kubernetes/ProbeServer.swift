import MartletEventLoops
import MartletSockets
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// Serves the kubelet's probes. Unlike a member's own endpoints, they exist while no member runs, and `/livez` needs no
/// task, because opening a large store may block the only thread for tasks.
final class ProbeServer: Sendable {
  /// Returns why the pod is not ready; nil if it is.
  typealias Readiness = @Sendable () async -> String?

  private let readiness: Readiness
  private let generations: PeerGenerations
  /// The oldest first.
  private let connections = Mutex<[any Channel]>([])

  /// Beyond this, the oldest connection is closed, so that idle ones cannot make a probe fail.
  private static let connectionsMax: Int = 64

  init(generations: PeerGenerations, readiness: @escaping Readiness) {
    self.generations = generations
    self.readiness = readiness
  }

  /// Listens until the process ends. Throws `ListenFailure` or `ThreadError`.
  func listen(host: String, port: Int) async throws {
    let bootstrap = ServerBootstrap(group: try EventLoops.shared())
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture { try self.accept(channel) }
      }
    do {
      _ = try await bootstrap.listen(host: host, port: port)
    } catch {
      throw ListenFailure(address: "--probe-port \(port)", error)
    }
  }

  private func accept(_ channel: any Channel) throws {
    let oldest: (any Channel)? = connections.withLock {
      $0.append(channel)
      return $0.count > Self.connectionsMax ? $0.removeFirst() : nil
    }
    oldest?.close(promise: nil)
    try channel.pipeline.syncOperations.configureHTTPServerPipeline()
    try channel.pipeline.syncOperations.addHandler(Handler(generations, readiness))
  }

  /// Responds to one request, and closes the connection.
  private final class Handler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    private let generations: PeerGenerations
    private var readiness: Readiness?

    init(_ generations: PeerGenerations, _ readiness: @escaping Readiness) {
      self.generations = generations
      self.readiness = readiness
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      guard case .head(let head) = unwrapInboundIn(data), let readiness = readiness.take() else {
        return
      }
      let channel: any Channel = context.channel
      switch head.uri.prefix(while: { $0 != "?" }) {
      case "/livez": Self.respond(.ok, "ok", on: channel)
      case PeerGenerations.path[...]: Self.respond(.ok, generations.announcement, on: channel)
      case "/readyz":
        Task {
          let obstacle: String? = await readiness()
          Handler.respond(
            obstacle == nil ? .ok : .serviceUnavailable,
            obstacle ?? "ok",
            on: channel
          )
        }
      default: Self.respond(.notFound, "not found", on: channel)
      }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
      context.close(promise: nil)
    }

    private static func respond(
      _ status: HTTPResponseStatus,
      _ text: String,
      on channel: any Channel
    ) {
      let body = ByteBuffer(string: text + "\n")
      let headers: HTTPHeaders = [
        "Content-Type": "text/plain; charset=utf-8", "Content-Length": "\(body.readableBytes)",
        "Connection": "close",
      ]
      channel.eventLoop.execute {
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        for part: HTTPServerResponsePart in [.head(head), .body(.byteBuffer(body)), .end(nil)] {
          channel.pipeline.syncOperations.write(NIOAny(part), promise: nil)
        }
        channel.flush()
        channel.close(promise: nil)
      }
    }
  }
}
