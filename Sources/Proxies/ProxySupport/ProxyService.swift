package import Logging
package import MartletFlags
package import NIOCore

/// A service in front of a cluster, as its command line describes it: the gateway or the gRPC proxy.
package protocol ProxyService: Sendable {
  static var command: StartCommand { get }

  /// Checks the flags, without resolving names or reading files.
  init(_ values: FlagValues) throws(FlagError)

  var logLevel: Logger.Level { get }

  /// Starts the service, calls `body` once it accepts connections, and drains it when `body` returns.
  /// All background work has ended by then. Throws, with a message for the operator, when it cannot start.
  func run(group: any EventLoopGroup, logger: Logger, while body: () async -> Void) async throws
}

extension ProxyService {
  /// Reads the arguments after the name of the service.
  package static func read(_ arguments: [String]) -> CommandOutcome<Self> {
    command.read(arguments) { try Self($0) }
  }
}
