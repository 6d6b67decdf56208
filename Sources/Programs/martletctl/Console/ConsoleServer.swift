import MartletRPC
import NIOCore
import NIOPosix

/// Serves the page and its calls on 127.0.0.1.
struct ConsoleServer {
  private let server: RPCServer

  /// The longest request: a value of 16 MiB as base64, and more. Members take values of 1.5 MiB unless they
  /// are told otherwise.
  private static let requestBytesMax = 24 << 20

  init(_ store: ConsoleStore, _ session: ConsoleSession) {
    var configuration = RPCServerConfiguration()
    configuration.httpBodyBytesMax = Self.requestBytesMax
    server = RPCServer(
      group: MultiThreadedEventLoopGroup.singleton.next(),
      configuration: configuration,
      httpHandler: ConsoleHandler(store, session)
    )
  }

  /// Returns the address of the page. Throws the system's error.
  func listen(port: Int) async throws -> String {
    try await server.start { _ in }
    var options = ListenerOptions()
    options.servesCalls = false
    let bound = try await server.listen(on: .host("127.0.0.1", port: port), options: options)
    return "http://127.0.0.1:\(bound?.port ?? port)"
  }

  func stop() async {
    await server.drain(timeout: .zero)
  }
}
