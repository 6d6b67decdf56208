import MartletBase
import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// When a connection is ready for calls, when it has to be replaced, and how its calls end.
@Suite(.realTime, .tags(.timers))
struct ConnectingTests {
  /// Runs `body` with a listener that is no gRPC server. It sends `answer` to whoever connects,
  /// closes the connection if that is empty, and does nothing if it is nil.
  private func withListener(
    _ answer: [UInt8]?,
    _ body: (RPCAddress) async throws -> Void
  ) async throws {
    let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          guard let answer else { return }
          try channel.pipeline.syncOperations.addHandler(Greeter(answer))
        }
      }
      .bind(host: "127.0.0.1", port: 0).get()
    do {
      try await body(.host("127.0.0.1", port: channel.localAddress?.port ?? 0))
    } catch {
      try await channel.close()
      throw error
    }
    try await channel.close()
  }

  /// A server that does not answer with HTTP/2 gets no request, so it is certain that nothing was
  /// done.
  @Test(arguments: [
    (nil, "did not respond"), ([], "closed the connection immediately"),
    (Array("220 mail.example ESMTP\r\n".utf8), "does not support HTTP/2"),
    // A SETTINGS and a GOAWAY frame.
    (
      [0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
      "is shutting down"
    ),
  ])
  func whatDoesNotAnswerIsNotReady(answer: [UInt8]?, words: String) async throws {
    try await withListener(answer) { address in
      var configuration = RPCClientConfiguration()
      configuration.connectTimeout = answer == nil ? .milliseconds(100) : .seconds(60)
      let client = RPCClient(
        address: address,
        group: MultiThreadedEventLoopGroup.singleton,
        configuration: configuration
      )
      let error = await #expect(throws: RPCError.self) {
        let _: Blob = try await client.unary(Echo.unary, Blob("x"))
      }
      #expect(error?.code == .unavailable)
      #expect(error?.mayHaveBeenProcessed == false)
      #expect(error?.status.message.contains(words) == true, "\(String(describing: error))")
      #expect(client.state == .idle)
      await client.shutdown()
    }
  }

  @Test func connectingGoesOnForLaterCalls() async throws {
    try await withListener(nil) { address in
      var configuration = RPCClientConfiguration()
      // Longer than this test can be kept waiting for a thread.
      configuration.connectTimeout = .seconds(3600)
      let client = RPCClient(
        address: address,
        group: MultiThreadedEventLoopGroup.singleton,
        configuration: configuration
      )
      let error = await #expect(throws: RPCError.self) {
        try await client.connect(within: .milliseconds(10))
      }
      #expect(error?.code == .deadlineExceeded && error?.mayHaveBeenProcessed == false)
      #expect(client.state == .connecting)
      await client.shutdown()
    }
    try await withServer { fixture in
      let client = fixture.makeClient()
      #expect(client.state == .idle)
      try await client.connect(within: nil)
      #expect(client.state == .ready)
      try await client.connect(within: nil)
      #expect(await fixture.server.counters().calls == 0)
      await client.shutdown()
    }
  }

  /// When a connection runs out of stream numbers, new calls use a new connection, and running
  /// calls end on the old one.
  @Test(.timeLimit(.minutes(10)))
  func aNewConnectionWhenTheNumbersRunOut() async throws {
    try await withServer { fixture in
      var configuration = RPCClientConfiguration()
      // Clients use odd numbers, so these are enough for five calls.
      configuration.lastStreamNumber = 9
      let client = fixture.makeClient(configuration)
      let call: StreamingCall<Blob, Blob> = try await client.bidirectional(Echo.chat)
      var responses = call.responses.makeAsyncIterator()
      await call.send(Blob("before"))
      let before = try await responses.next()?.text
      #expect(before == "before")
      for number in 0..<12 {
        let echoed: Blob = try await client.unary(Echo.unary, Blob("\(number)"))
        #expect(echoed.text == "\(number)")
      }
      // Four of these calls were on the stream's connection, five on a second one, which is closed,
      // and three on a third. The fixture's own client has not connected yet.
      while await fixture.server.counters().connections != 2 { await Task.yield() }
      await call.send(Blob("after"))
      let after = try await responses.next()?.text
      #expect(after == "after")
      call.finishSending()
      let last = try await responses.next()
      #expect(last == nil)
      while await fixture.server.counters().connections != 1 { await Task.yield() }
      // With many calls at once, the numbers run out several times among them.
      try await withThrowingTaskGroup(of: Void.self) { group in
        for number in 0..<100 {
          group.addTask {
            let echoed: Blob = try await client.unary(Echo.unary, Blob("\(number)"))
            #expect(echoed.text == "\(number)")
          }
        }
        try await group.waitForAll()
      }
      await client.shutdown()
    }
  }

  /// Calls also go on when the limit is the last stream number that exists.
  @Test func noCallWaitsWhenThereIsNoNumberLeft() async throws {
    try await withServer { fixture in
      var configuration = RPCClientConfiguration()
      configuration.firstStreamNumber = .max - 4
      configuration.lastStreamNumber = .max
      let client = fixture.makeClient(configuration)
      try await withThrowingTaskGroup(of: Void.self) { group in
        for number in 0..<10 {
          group.addTask {
            let echoed: Blob = try await client.unary(Echo.unary, Blob("\(number)"))
            #expect(echoed.text == "\(number)")
          }
        }
        try await group.waitForAll()
      }
      await client.shutdown()
    }
  }

  /// The server allows one call at a time. When the running call is cancelled the next one begins,
  /// although the server has nothing more to send.
  @Test(.timeLimit(.minutes(10)))
  func aCallThatIsTakenBackMakesRoom() async throws {
    var configuration = RPCServerConfiguration()
    configuration.concurrentStreamsMax = 1
    try await withServer(configuration) { fixture in
      let hanging = Task { () -> Blob in try await fixture.client.unary(Echo.hang, Blob("x")) }
      await fixture.log.wait(for: "hanging")
      let waiting = Task { () -> Blob in try await fixture.client.unary(Echo.unary, Blob("next")) }
      // This call is behind the one that waits for its turn.
      let late = Task { () -> Blob in
        let options = CallOptions(timeout: .milliseconds(1))
        return try await fixture.client.unary(Echo.hang, Blob(), options: options)
      }
      let error = await #expect(throws: RPCError.self) { try await late.value }
      #expect(error?.mayHaveBeenProcessed == false)
      hanging.cancel()
      let text = try await waiting.value.text
      #expect(text == "next")
    }
  }

  /// A server that gets more PINGs than it allows closes the connection and logs that. On the next
  /// connection the client sends half as many.
  @Test(.timeLimit(.minutes(10)))
  func pingsThatAreTooManyBecomeFewer() async throws {
    var server = RPCServerConfiguration()
    server.keepaliveMinTime = .hours(1)
    let refusals = EventLog()
    let note: @Sendable (String) -> Void = { refusals.add($0) }
    try await withServer(server, onRefusal: note) { fixture in
      let log = EventLog()
      var configuration = RPCClientConfiguration()
      configuration.keepaliveInterval = .milliseconds(20)
      configuration.onPingsRefused = { log.add("\($0.nanoseconds / 1_000_000)") }
      let client = fixture.makeClient(configuration)
      for interval in ["40", "80", "160"] {
        let error = await #expect(throws: RPCError.self) {
          let _: Blob = try await client.unary(Echo.hang, Blob("x"))
        }
        #expect(error?.code == .unavailable)
        await log.wait(for: interval)
      }
      #expect(log.events == ["40", "80", "160"])
      #expect(refusals.events.first?.contains("was disconnected: it sent keepalive pings") == true)
      await client.shutdown()
    }
  }

  @Test func twoReadersOfACallAreAnError() async throws {
    try await withServer { fixture in
      let call: StreamingCall<Blob, Blob> = try await fixture.client.bidirectional(Echo.chat)
      try await withThrowingTaskGroup(of: String.self) { group in
        for _ in 0..<2 {
          group.addTask {
            var responses = call.responses.makeAsyncIterator()
            do throws(RPCError) {
              return try await responses.next(isolation: nil)?.text ?? "none"
            } catch {
              return "\(error.code)"
            }
          }
        }
        let refused = try await group.next()
        #expect(refused == "\(RPCCode.failedPrecondition)")
        await call.send(Blob("hello"))
        let read = try await group.next()
        #expect(read == "hello")
      }
      call.cancel()
    }
  }
}

/// Sends `words` to whoever connects, or closes the connection if there are none.
private final class Greeter: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  private let words: [UInt8]

  init(_ words: [UInt8]) {
    self.words = words
  }

  func channelActive(context: ChannelHandlerContext) {
    guard !words.isEmpty else { return context.close(promise: nil) }
    context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: words)), promise: nil)
  }
}
