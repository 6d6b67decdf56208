import Logging
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

@testable import MartletGRPCProxy

/// How the proxy chooses a server for its calls.
@Suite(.realTime, .tags(.timers))
struct UpstreamTests {
  /// A server that accepts connections and never answers.
  private func listenInSilence() async throws -> any Channel {
    try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .bind(host: "127.0.0.1", port: 0).get()
  }

  private func address(of channel: (any Channel)?) -> RPCAddress {
    .host("127.0.0.1", port: channel?.localAddress?.port ?? 0)
  }

  /// Runs `body` with a server that answers health checks.
  private func withServer(_ body: (RPCServer, RPCAddress) async throws -> Void) async throws {
    let server = RPCServer(group: MultiThreadedEventLoopGroup.singleton)
    let health = HealthStatus()
    try await server.start { HealthResponder.register(on: $0, health) }
    let bound = try await server.listen(on: .host("127.0.0.1", port: 0))
    let result: Result<Void, any Error>
    do {
      result = .success(try await body(server, .host("127.0.0.1", port: bound?.port ?? 0)))
    } catch {
      result = .failure(error)
    }
    await server.drain(timeout: .zero)
    try result.get()
  }

  private func withUpstream(
    _ addresses: [RPCAddress],
    connectTimeout: TimeAmount = .minutes(1),
    firstStreamNumber: Int32 = 1,
    _ body: (Upstream) async throws -> Void
  ) async throws {
    var configuration = RPCClientConfiguration()
    configuration.connectTimeout = connectTimeout
    configuration.firstStreamNumber = firstStreamNumber
    configuration.lastStreamNumber = .max
    let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
    let upstream = Upstream(
      endpoints: addresses.map { UpstreamEndpoint(address: $0, setup: nil) },
      configuration: configuration,
      eventLoop: eventLoop,
      logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    )
    let result: Result<Void, any Error>
    do { result = .success(try await body(upstream)) } catch { result = .failure(error) }
    try await eventLoop.submit { upstream.shutdown() }.get()
    try result.get()
  }

  private func check(_ upstream: Upstream) async throws -> Bool {
    let answer: GrpcHealthV1.HealthCheckResponse = try await upstream.unary(
      "/grpc.health.v1.Health/Check",
      GrpcHealthV1.HealthCheckRequest(),
      timeout: .minutes(5)
    )
    return answer.status == .serving
  }

  @Test(.timeLimit(.minutes(2)))
  func aSilentServerKeepsNoCallFromTheOthers() async throws {
    let silent = try await listenInSilence()
    try await withServer { _, good in
      let addresses = [address(of: silent), good]
      try await withUpstream(addresses, connectTimeout: .hours(1)) { upstream in
        let isServing = try await check(upstream)
        #expect(isServing)
      }
    }
    try await silent.close()
  }

  @Test func callsEndWhenNoServerAnswers() async throws {
    let silent = try await listenInSilence()
    let addresses = [address(of: silent), .host("127.0.0.1", port: 1)]
    try await withUpstream(addresses, connectTimeout: .milliseconds(100)) { upstream in
      for _ in 0..<2 {
        let error = await #expect(throws: RPCError.self) { try await check(upstream) }
        #expect(error?.code == .unavailable && error?.mayHaveBeenProcessed == false)
      }
    }
    try await silent.close()
  }

  /// Each connection has stream numbers for three calls only, and yet all of twenty calls succeed.
  @Test(.timeLimit(.minutes(2)))
  func aNewConnectionWhenTheNumbersRunOut() async throws {
    try await withServer { _, address in
      try await withUpstream([address], firstStreamNumber: .max - 4) { upstream in
        try await withThrowingTaskGroup(of: Bool.self) { group in
          for _ in 0..<20 { group.addTask { try await check(upstream) } }
          for try await isServing in group { #expect(isServing) }
        }
      }
    }
  }

  /// Later calls go to the new server even if the list changes while the proxy is connecting to the
  /// old one.
  @Test func aServerThatIsTakenOffTheListGetsNoMoreCalls() async throws {
    try await withServer { _, old in
      try await withServer { server, new in
        try await withUpstream([old]) { upstream in
          let ended = upstream.eventLoop.makePromise(of: Void.self)
          try await upstream.eventLoop.submit {
            let headers = upstream.headers("/grpc.health.v1.Health/Check", metadata: [])
            let call = UpstreamCall(headers: headers, sink: EndSink(ended))
            call.halfClose()
            upstream.start(call)
            upstream.replace(with: [UpstreamEndpoint(address: new, setup: nil)])
          }.get()
          try await ended.futureResult.get()
          #expect(await server.counters().connections == 0)
          #expect(try await check(upstream))
          #expect(await server.counters().connections == 1)
        }
      }
    }
  }
}

/// Completes a promise when a call ends, whatever its status.
private final class EndSink: UpstreamSink {
  private let ended: EventLoopPromise<Void>

  init(_ ended: EventLoopPromise<Void>) {
    self.ended = ended
  }

  func upstreamReceived(_ message: UnsafeRawBufferPointer) {}

  func upstreamEnded(_ end: CallEnd) {
    ended.succeed()
  }
}
