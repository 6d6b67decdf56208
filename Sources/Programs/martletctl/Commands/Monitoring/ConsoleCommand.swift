import MartletClient
import MartletConsole
import MartletFlags
import MartletKeyTools
import MartletRPCServer
import MartletThreads

/// `console`: serves a page for the browser.
enum ConsoleCommand {
  static let all = [
    Command(
      path: ["console"],
      usage: "[options]",
      summary: "Serve a web console for keys, members, leases and users",
      flags: [
        Flag("port", .integer, "0", "Port to listen on at 127.0.0.1; 0 selects a free port"),
        DecodeFlags.proto,
        Flag("read-only", .bool, "", "Reject all changes"),
      ],
      formats: .unchecked,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("console takes no arguments")
    }
    guard let port = UInt16(exactly: invocation.flags.integer("port")) else {
      throw Failure.badArguments("--port must be between 0 and 65535")
    }
    let decoder = try DecodeFlags.load(invocation.flags)
    let interruption = TerminationSignal()
    try await invocation.withConnection { connection in
      let direct = try await invocation.connect(to: connection.client.endpoints).client
      let server = try ConsoleServer(
        connection,
        direct: direct,
        user: invocation.userName,
        isReadOnly: invocation.flags.bool("read-only"),
        decoder: decoder
      )
      let address: String
      do {
        address = try await server.listen(port: Int(port))
      } catch {
        throw Failure(
          .error,
          "cannot listen on 127.0.0.1:\(port): \(RPCServer.listenReason(error))"
        )
      }
      Streams.print("\(address)/#\(server.renewSecret())")
      Streams.warn(
        "This URL works once. Press Enter for a new one, or Control-C to stop the console."
      )
      offerAddresses(address, server)
      await server.run { await interruption.wait() }
      await direct.close()
    }
  }

  /// Prints another address each time the user presses Enter.
  private static func offerAddresses(_ address: String, _ server: ConsoleServer) {
    guard Streams.isTerminal(0) else { return }
    Task {
      while await BlockingWork.runToEnd(name: "martlet-input", { readLine() }) != nil {
        Streams.print("\(address)/#\(server.renewSecret())")
      }
    }
  }
}
