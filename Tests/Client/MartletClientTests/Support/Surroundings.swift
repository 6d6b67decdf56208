import Foundation
import MartletClient
import NIOCore
import NIOPosix
import Testing

/// With MARTLET_SURROUNDINGS, `test_suite_in_surroundings.py` listens at that socket. It gets the endpoints of each client,
/// puts a proxy in front of them or enables authentication, and keeps that until the connection closes.
enum Surroundings {
  private struct Access: Decodable {
    var endpoints: [String]
    var authority: String?
    var password: String?
  }

  static func apply(
    to configuration: ClientConfiguration,
    _ body: (ClientConfiguration) async throws -> Void
  ) async throws {
    guard let path = ProcessInfo.processInfo.environment["MARTLET_SURROUNDINGS"] else {
      return try await body(configuration)
    }
    let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connect(unixDomainSocketPath: path) { channel in
        channel.eventLoop.makeCompletedFuture {
          try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
    try await connection.executeThenClose { input, output in
      try await output.write(ByteBuffer(string: configuration.endpoints.joined(separator: " ")))
      var responses = input.makeAsyncIterator()
      let response = try #require(try await responses.next())
      let access = try JSONDecoder().decode(Access.self, from: Data(response.readableBytesView))
      var configuration = configuration
      configuration.endpoints = access.endpoints
      if let file = access.authority { configuration.tls = .init(authoritiesFile: file) }
      if let password = access.password {
        configuration.credentials = .init(username: "app", password: password)
        configuration.prefix = Array("app/".utf8)
      }
      try await body(configuration)
    }
  }
}
