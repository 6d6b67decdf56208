import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `scrub`.
enum ScrubCommand {
  static let all = [
    Command(
      path: ["scrub"],
      usage: "",
      summary: "Verify all files of each endpoint, and have damage repaired",
      flags: [Flag("cluster", .bool, "", "Scrub all members of the cluster")],
      formats: .lists,
      run: scrub
    )
  ]

  private static func scrub(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("scrub command accepts no arguments")
    }
    let endpoints = try await invocation.selectedEndpoints()
    var results: [JSONValue] = []
    var hasFailed = false
    try await invocation.withConnection(to: endpoints) { connection in
      for endpoint in endpoints {
        do throws(ClientError) {
          let response = try await scrub(endpoint, connection, invocation)
          results.append(["Endpoint": .string(endpoint), "Scrub": .message(response)])
          if !response.damage.isEmpty {
            hasFailed = true
            Streams.warn(
              "Found damage in member[\(endpoint)]: \(response.damage). The member stops serving; it "
                + "repairs itself if it has peers, and must be restored from a backup otherwise"
            )
          } else if invocation.format == .simple {
            Streams.print("No damage in member[\(endpoint)] (\(response.verifiedBytes) bytes)")
          }
        } catch {
          Streams.warn("Failed to scrub member[\(endpoint)] (\(error.goText))")
          hasFailed = true
        }
      }
    }
    if invocation.format == .json { invocation.printer.json(.array(results)) }
    if hasFailed { throw Failure(.error, nil) }
  }

  /// A scrub takes as long as the store is large, so it has a time limit only if one was given.
  private static func scrub(
    _ endpoint: String,
    _ connection: Connection,
    _ invocation: Invocation
  ) async throws(ClientError) -> Martletpb.ScrubResponse {
    // Without a deadline, a call to a member that is down would wait for it.
    try await connection.call(API.status, at: endpoint)
    return try await connection.client.call(
      "Integrity/Scrub",
      Martletpb.ScrubRequest(),
      isRead: false,
      at: endpoint,
      deadline: invocation.flags.isSet("command-timeout") ? invocation.timeout : nil
    )
  }
}
