import MartletClient
import MartletTesting
import Testing

/// `#expect(actual == expected)`. A call compiles much faster than an expansion of the macro.
func expectEqual<Value: Equatable>(
  _ actual: Value,
  _ expected: Value,
  sourceLocation: SourceLocation = #_sourceLocation
) {
  #expect(actual == expected, sourceLocation: sourceLocation)
}

extension ServerKind {
  /// Runs `body` with the faults of `MartletTesting` on a new server, which it treats as an external one.
  func withFaults(_ body: (TestServer) async throws -> Void) async throws {
    try await run { address in
      var configuration = ClientConfiguration(endpoints: [address])
      configuration.deadline = .seconds(60)
      try await Surroundings.apply(to: configuration) { configuration in
        try await withTestServer(external: configuration) { try await body($0) }
      }
    }
  }
}
