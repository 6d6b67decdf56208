import MartletRPCServer
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// Plain HTTP on the port that also serves gRPC.
@Suite(.realTime, .tags(.timers))
struct HTTPTests {
  struct Handler: HTTPHandler {
    func respond(to request: HTTPRequest) async -> HTTPResponse {
      switch request.path {
      case "/health":
        return HTTPResponse(
          status: 200,
          text: #"{"health":"true"}"#,
          contentType: "application/json"
        )
      case "/stream":
        return HTTPResponse(
          status: 200,
          headers: [("content-type", "text/plain")],
          body: .stream { writer in
            for line in ["one\n", "two\n", "three\n"] { try await writer.write([UInt8](line.utf8)) }
          }
        )
      case "/big":
        return HTTPResponse(
          status: 200,
          headers: [],
          body: .stream { writer in
            for _ in 0..<256 { try await writer.write([UInt8](repeating: 0x61, count: 16 << 10)) }
          }
        )
      default:
        let body = String(decoding: request.body, as: UTF8.self)
        let host = request.header("host") ?? "none"
        return HTTPResponse(
          status: 404,
          text: "\(request.method) \(request.path) ? \(request.query) host \(host) : \(body)"
        )
      }
    }

    func canRunInline(_ request: HTTPRequest) -> Bool { request.path.hasPrefix("/brief/") }

    /// Every third brief request has an answer without a task, half of them later.
    func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void) {
      guard let number = Int(request.path.dropFirst("/brief/".count)), number % 3 == 0 else {
        return send(nil)
      }
      let response = HTTPResponse(status: 200, text: "GET /brief/\(number) ")
      guard number % 2 == 0, let loop = MultiThreadedEventLoopGroup.currentEventLoop else {
        return send(response)
      }
      loop.assumeIsolated().execute { send(response) }
    }
  }

  /// Sends bytes as they are and reads until the server closes the connection. `closesOutput`: the
  /// client closes its side right after the bytes.
  static func exchange(
    port: Int,
    _ text: String,
    closesOutput: Bool = false
  ) async throws -> String {
    let received = ByteSink()
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .channelOption(.allowRemoteHalfClosure, value: false)
      .channelInitializer { channel in channel.pipeline.addHandler(received) }
      .connect(host: "127.0.0.1", port: port)
      .flatMap { channel in
        // This is written on the event loop, because a busy test process may take longer to resume
        // this task than the server waits for the first bytes. If the server has already closed the
        // connection, the reads below show its answer.
        channel.writeAndFlush(ByteBuffer(string: text)).flatMapErrorThrowing { _ in }
          .map { if closesOutput { channel.close(mode: .output, promise: nil) } }
          .map { channel }
      }.get()
    try await channel.closeFuture.get()
    return try await channel.eventLoop.submit { received.text }.get()
  }

  static let get = "Host: a\r\nConnection: close\r\n\r\n"

  @Test func health() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "GET /health HTTP/1.1\r\n\(Self.get)"
      )
      #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
      #expect(answer.contains("Content-Length: 17\r\n"))
      #expect(answer.hasSuffix("\r\n\r\n{\"health\":\"true\"}"))
    }
  }

  @Test func keepAliveAndPipelining() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "GET /health HTTP/1.1\r\nHost: a\r\n\r\n"
          + "POST /x?y=z HTTP/1.1\r\nContent-Length: 3\r\n\(Self.get)abc"
      )
      #expect(answer.hasSuffix("POST /x ? y=z host a : abc"))
      #expect(answer.contains(#"{"health":"true"}"#))
    }
  }

  /// More requests than are answered in one turn of the event loop arrive at once, and some clients close their side
  /// behind them.
  @Test(arguments: [false, true]) func manyInlineRequestsAtOnce(closesOutput: Bool) async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let numbers = Array(0..<100)
      let requests = numbers.map { "GET /brief/\($0) HTTP/1.1\r\nHost: a\r\n\r\n" }.joined()
      let last = closesOutput ? "" : "GET /health HTTP/1.1\r\n\(Self.get)"
      let answer = try await Self.exchange(
        port: fixture.port,
        requests + last,
        closesOutput: closesOutput
      )
      let answered = answer.split(separator: "GET /brief/").dropFirst()
        .map { Int($0.prefix(while: \.isNumber)) }
      #expect(answered == numbers)
    }
  }

  @Test func olderVersionsAndHalfClosedConnections() async throws {
    var configuration = RPCServerConfiguration()
    configuration.halfClosedTimeout = .minutes(5)
    try await withServer(configuration, httpHandler: Handler()) { fixture in
      let plain = try await Self.exchange(port: fixture.port, "GET /health HTTP/1.0\n\n")
      #expect(plain.hasPrefix("HTTP/1.0 200 OK\r\n"))
      #expect(plain.hasSuffix(#"{"health":"true"}"#))
      let stream = try await Self.exchange(port: fixture.port, "GET /stream HTTP/1.0\n\n")
      #expect(stream.hasSuffix("\r\n\r\none\ntwo\nthree\n"))
      let last = try await Self.exchange(
        port: fixture.port,
        "GET /health HTTP/1.1\nHost: a\n\n",
        closesOutput: true
      )
      #expect(last.hasSuffix(#"{"health":"true"}"#))
      let half = try await Self.exchange(
        port: fixture.port,
        "GET /health HTTP/1.0\n",
        closesOutput: true
      )
      #expect(half.hasPrefix("HTTP/1.1 400 Bad Request\r\n"))
    }
  }

  @Test func headHasNoBody() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "HEAD /health HTTP/1.1\r\n\(Self.get)"
      )
      #expect(answer.contains("Content-Length: 17\r\n"))
      #expect(answer.hasSuffix("\r\n\r\n"))
    }
  }

  @Test func streamedBodyIsChunked() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "GET /stream HTTP/1.1\r\n\(Self.get)"
      )
      #expect(answer.contains("Transfer-Encoding: chunked\r\n"))
      #expect(answer.hasSuffix("4\r\none\n\r\n4\r\ntwo\n\r\n6\r\nthree\n\r\n0\r\n\r\n"))
    }
  }

  @Test func bodyIsBounded() async throws {
    var configuration = RPCServerConfiguration()
    configuration.httpBodyBytesMax = 10
    try await withServer(configuration, httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "POST /x HTTP/1.1\r\nContent-Length: 11\r\n\(Self.get)01234567890"
      )
      #expect(answer.hasPrefix("HTTP/1.1 413 "))
    }
  }

  @Test func silentConnectionIsClosed() async throws {
    var configuration = RPCServerConfiguration()
    configuration.firstBytesTimeout = .milliseconds(50)
    configuration.requestArrivalTimeout = .milliseconds(50)
    try await withServer(configuration, httpHandler: Handler()) { fixture in
      for start in [
        "", "PRI * HT", "GET /health HT", "POST / HTTP/1.0\r\nContent-Length: 5\r\n\r\na",
      ] {
        let answer = try await Self.exchange(port: fixture.port, start)
        #expect(answer == "", "\(start)")
      }
    }
  }

  @Test func garbageIsRefused() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(port: fixture.port, "\u{0}\u{1}\u{2}\r\n\r\n")
      #expect(answer.hasPrefix("HTTP/1.1 400 "))
    }
  }

  /// A proxy may take the second request for a part of the first one's body.
  @Test(arguments: [
    ("Transfer-Encoding: chunked\r\nContent-Length: 40\r\n\r\n0\r\n\r\n", 404),
    ("Transfer-Encoding: chunked\r\n\r\n0\r\nA: b\n\r\n", 400),
    ("Transfer-Encoding: chunked\r\n\r\n1\na\r\n0\r\n\r\n", 400),
    ("Expect: 100-continue\r\nContent-Length: 100000000\r\n\r\n", 413),
  ])
  func noRequestFollowsAnAmbiguousOne(rest: String, status: Int) async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "POST / HTTP/1.1\r\nHost: h\r\n\(rest)GET /health HTTP/1.0\r\n\r\n"
      )
      #expect(answer.hasPrefix("HTTP/1.1 \(status) "))
      #expect(!answer.contains("health"))
    }
  }

  @Test func prefaceByteByByteIsStillHTTP2() async throws {
    // "PRI" begins both an HTTP/2 preface and this request; the fourth byte decides.
    try await withServer(httpHandler: Handler()) { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "PRIX /y HTTP/1.1\r\n\(Self.get)"
      )
      #expect(answer.hasPrefix("HTTP/1.1 "))
    }
  }

  @Test func withoutHandler() async throws {
    try await withServer { fixture in
      let answer = try await Self.exchange(
        port: fixture.port,
        "GET /health HTTP/1.1\r\n\(Self.get)"
      )
      #expect(answer.hasPrefix("HTTP/1.1 404 "))
    }
  }

  @Test func overHTTP2() async throws {
    try await withServer(httpHandler: Handler()) { fixture in
      let raw = try await fixture.makeRaw()
      let health = await raw.call(
        RawClient.headers("/health", [":method": "GET", "content-type": "-", "te": "-"]),
        []
      )
      #expect(health.headers[":status"] == "200")
      #expect(health.text == #"{"health":"true"}"#)
      let other = await raw.call(
        RawClient.headers("/a/b?c", ["content-type": "text/plain"]),
        [[0x68], [0x69]]
      )
      #expect(other.headers[":status"] == "404")
      #expect(other.text == "POST /a/b ? c host test : hi")
      let stream = await raw.call(
        RawClient.headers("/stream", [":method": "GET", "content-type": "-"]),
        []
      )
      #expect(stream.text == "one\ntwo\nthree\n")
      let big = await raw.call(
        RawClient.headers("/big", [":method": "GET", "content-type": "-"]),
        []
      )
      #expect(big.body.count == 4 << 20)
      let head = await raw.call(
        RawClient.headers("/health", [":method": "HEAD", "content-type": "-"]),
        []
      )
      #expect(head.headers["content-length"] == "17")
      #expect(head.body.isEmpty)
      await raw.close()
    }
  }

  @Test func bodyOverHTTP2IsBounded() async throws {
    var configuration = RPCServerConfiguration()
    configuration.httpBodyBytesMax = 10
    try await withServer(configuration, httpHandler: Handler()) { fixture in
      let raw = try await fixture.makeRaw()
      let answer = await raw.call(
        RawClient.headers("/x", ["content-type": "text/plain"]),
        [[UInt8](repeating: 1, count: 11)]
      )
      #expect(answer.headers[":status"] == "413")
      await raw.close()
    }
  }

  @Test func unfinishedBodiesOverHTTP2AreBounded() async throws {
    var configuration = RPCServerConfiguration()
    configuration.partialBytesMax = 100_000
    configuration.partialBytesPerConnectionMax = 100_000
    try await withServer(configuration, httpHandler: Handler()) { fixture in
      let raw = try await fixture.makeRaw()
      let request = RawClient.headers("/x", ["content-type": "text/plain"])
      let piece = [UInt8](repeating: 0x61, count: 60_000)
      await withTaskGroup(of: RawClient.Answer.self) { group in
        for _ in 0..<2 {
          group.addTask { await raw.call(request, [piece], endStream: false) }
        }
        // One of the two requests is refused, and the other waits for the rest of its body.
        let refused = await group.next()
        #expect(refused?.headers[":status"] == "429")
        // The bytes of the refused body are free again, and so are those of each of these.
        for _ in 0..<5 {
          let whole = await raw.call(request, [[UInt8](repeating: 0x62, count: 30_000)])
          #expect(whole.headers[":status"] == "404")
          #expect(whole.text.hasSuffix("bbb"))
        }
        await raw.close()
        #expect(await group.next()?.headers[":status"] == nil)
      }
    }
  }
}

/// Collects what arrives. Used on its channel's event loop only.
final class ByteSink: ChannelInboundHandler, @unchecked Sendable {
  typealias InboundIn = ByteBuffer
  private var received = ByteBuffer()

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var bytes = unwrapInboundIn(data)
    received.writeBuffer(&bytes)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    context.close(promise: nil)
  }

  var text: String { String(buffer: received) }
}
