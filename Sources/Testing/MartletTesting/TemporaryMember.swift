#if os(Linux)
import FoundationEssentials
import Logging
import MartletServer

/// A member in this process, on free loopback ports and in a temporary directory.
struct TemporaryMember: Sendable {
  private let member: EmbeddedMember
  private let directory: String

  var endpoints: [String] { member.clientAddresses.map { "http://\($0)" } }

  init() async throws {
    directory = FileManager.default.temporaryDirectory.path + "/martlet-test-\(UUID().uuidString)"
    var configuration = ServerConfiguration()
    configuration.dataDirectory = directory
    configuration.listenClientURLs = ["http://127.0.0.1:0"]
    configuration.listenPeerURLs = ["http://127.0.0.1:0"]
    configuration.unsafeNoFsync = true
    configuration.bcryptCost = 4
    let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
    do {
      member = try await EmbeddedMember.start(configuration, logger: logger)
    } catch {
      try? FileManager.default.removeItem(atPath: directory)
      throw error
    }
  }

  func stop() async {
    await member.stop()
    try? FileManager.default.removeItem(atPath: directory)
  }
}
#else
import MartletClient

/// The server runs only on Linux.
struct TemporaryMember: Sendable {
  let endpoints: [String]

  init() async throws {
    let message = "an embedded member needs Linux: start a server, and set MARTLET_TEST_ENDPOINTS"
    throw ClientError(.invalidArgument, message, outcome: .refused)
  }

  func stop() async {}
}
#endif
