import MartletClient
import MartletTestSupport
import Synchronization
import Testing

/// What the programs of the guide print.
@Suite(.realTime, .tags(.cluster, .timers))
struct GuideSamplesTests {
  @Test(arguments: ServerKind.available)
  func theProgramsOfTheGuideRun(server: ServerKind) async throws {
    try await server.withClient { client in
      let lines = Mutex<[String]>([])
      let samples = GuideSamples(client: client) { line in lines.withLock { $0.append(line) } }
      func printed(_ program: () async throws -> Void) async throws -> [String] {
        try await program()
        return lines.withLock { lines in
          defer { lines = [] }
          return lines
        }
      }

      let keys = try await printed(samples.keys)
      expectEqual(keys, ["12 apples", "apples = 12", "pears = 3", "1 key"])
      #expect(try await printed(samples.bytes) == ["2 bytes"])
      #expect(try await printed(samples.bulk) == ["10000 keys"])
      #expect(try await printed(samples.transactions) == ["claimed"])
      #expect(try await client.kv.get("count")?.text == "1")
      #expect(
        try await printed(samples.watch) == ["colour is blue", "colour is gone"]
      )
      #expect(try await printed(samples.leases) == ["serving", "0 services"])
      #expect(try await printed(samples.locks) == ["written", "leading, token present"])
      #expect(try await printed(samples.scheduler) == ["started 7"])
      // Swift 6.3 confuses a second unapplied method outside a macro with one inside.
      let versions: [String] = try await printed { try await samples.versions() }
      #expect(versions.map { $0.prefix { $0 != " " } } == ["fast", "deleted", "safe"])
      #expect(try await printed(samples.errors) == ["refused: keyNotFound"])
      #expect(try await printed(samples.namespaces) == ["red"])
    }
  }

  @Test func aMemberRunsInAProgram() async throws {
    let folder = try TestFolder()
    try await GuideSamples.embedded("\(folder.path)/data")
  }

  /// The TLS files are read when the client is made, so a missing one is reported before anything
  /// is sent.
  @Test func aMissingFileOfTLSIsSaidBeforeAnythingIsSent() {
    let error = #expect(throws: ClientError.self) { try GuideSamples.connect() }
    #expect(error?.code == .invalidArgument)
    #expect(error?.message.contains("certs/") == true)
  }
}
