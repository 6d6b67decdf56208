import MartletBase
package import MartletClient
import MartletHealth
package import MartletKeyTools
import MartletRPC
import MartletRPCServer
import NIOCore
import NIOPosix

/// Serves the page and its calls on 127.0.0.1.
package struct ConsoleServer: Sendable {
  private let server: RPCServer
  private let cluster: ClusterMonitor
  private let survey: ClusterSurvey
  private let session = ConsoleSession()

  /// The longest request: a value of 16 MiB as base64, and more. Members accept values of 1.5 MiB
  /// by default.
  private static let requestBytesMax = 24 << 20
  /// The timeout of the calls behind the verdict. It is martletctl's default, so that the verdict stays current.
  private static let surveyTimeout = Duration.seconds(5)

  /// `direct` is a second client with the same settings; the console adds the members' client URLs to its endpoints.
  /// `user` is the user that both clients authenticate as, or empty.
  package init(
    _ connection: Connection,
    direct: Client,
    user: String,
    isReadOnly: Bool,
    decoder: ValueDecoder
  ) throws(ClientError) {
    // The page indents JSON itself.
    var decoder = decoder
    decoder.indentsJSON = false
    survey = try ClusterSurvey(as: connection.client, timeout: Self.surveyTimeout)
    cluster = ClusterMonitor(connection.client, direct: direct)
    let store = ConsoleStore(
      connection: connection,
      cluster: cluster,
      survey: survey,
      user: user,
      isReadOnly: isReadOnly,
      decoder: decoder
    )
    var configuration = RPCServerConfiguration(memory: MemoryPlan(.read()))
    configuration.httpBodyBytesMax = Self.requestBytesMax
    configuration.browsers = nil
    server = RPCServer(
      group: MultiThreadedEventLoopGroup.singleton.next(),
      configuration: configuration,
      httpHandler: ConsoleHandler(store, session)
    )
  }

  /// Returns the address of the page. Throws the system's error.
  package func listen(port: Int) async throws -> String {
    try await server.start { _ in }
    var options = ListenerOptions()
    options.servesCalls = false
    let bound = try await server.listen(on: .host("127.0.0.1", port: port), options: options)
    return "http://127.0.0.1:\(bound?.port ?? port)"
  }

  /// A new single-use secret for the fragment of the page's URL. It replaces the previous one.
  package func renewSecret() -> String { session.renewSecret() }

  /// Samples the members until `end` returns, and then closes the listener and its connections.
  package func run(until end: () async -> Void) async {
    let sampling = Task { await cluster.run() }
    await end()
    sampling.cancel()
    await survey.close()
    await server.drain(timeout: .zero)
  }
}
