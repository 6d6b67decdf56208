import MartletRPC
import MartletRPCServer
import NIOCore
import NIOPosix

/// A server on a port of its own, with what a test needs to talk to it.
struct Fixture: Sendable {
  let server: RPCServer
  let port: Int
  let log: EventLog
  let client: RPCClient

  var address: RPCAddress { .host("127.0.0.1", port: port) }

  func makeClient(_ configuration: RPCClientConfiguration = RPCClientConfiguration()) -> RPCClient {
    RPCClient(
      address: address,
      group: MultiThreadedEventLoopGroup.singleton,
      configuration: configuration
    )
  }

  /// A client of the kind.
  func client(_ way: Way) -> RPCClient {
    switch way {
    case .connection: client
    case .process: RPCClient(calling: server, as: CallerIdentity(address: "127.0.0.1:7"))
    }
  }

  func makeRaw() async throws -> RawClient {
    try await RawClient.connect(port: port)
  }
}

/// How a test calls the server.
enum Way: CaseIterable {
  case connection
  /// Without a connection, as the process's own code does.
  case process
}

/// Registers further services with each loop.
typealias SetUp = @Sendable (RPCServerLoop, EchoService) -> Void

/// Runs `body` with a server that has the echo service, health and reflection.
func withServer(
  _ configuration: RPCServerConfiguration = RPCServerConfiguration(),
  httpHandler: (any HTTPHandler)? = nil,
  health: HealthStatus = HealthStatus(),
  onRefusal: @escaping @Sendable (String) -> Void = { _ in },
  setUp: SetUp? = nil,
  _ body: (Fixture) async throws -> Void
) async throws {
  let log = EventLog()
  let server = RPCServer(
    group: MultiThreadedEventLoopGroup.singleton,
    configuration: configuration,
    httpHandler: httpHandler,
    onRefusal: onRefusal
  )
  try await server.start { loop in
    let service = EchoService(log)
    loop.register(EchoDispatcher(service: service))
    HealthResponder.register(on: loop, health)
    Reflection.register(on: loop)
    setUp?(loop, service)
  }
  let address = try await server.listen(on: .host("127.0.0.1", port: 0))
  let port = address?.port ?? 0
  let client = RPCClient(
    address: .host("127.0.0.1", port: port),
    group: MultiThreadedEventLoopGroup.singleton
  )
  let fixture = Fixture(server: server, port: port, log: log, client: client)
  do {
    try await body(fixture)
  } catch {
    await client.shutdown()
    await server.drain(timeout: .milliseconds(1))
    throw error
  }
  await client.shutdown()
  await server.drain(timeout: .milliseconds(1))
}
