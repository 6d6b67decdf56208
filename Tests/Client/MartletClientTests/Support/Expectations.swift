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

/// The code of the error that `body` throws, followed by a name for each of its properties that is true.
func causes(_ body: () async throws -> Void) async -> [String] {
  do {
    try await body()
    return []
  } catch {
    guard let failure = error as? ClientError else { return ["\(error)"] }
    var names: [String] = [failure.code.rawValue]
    if failure.isLimitExceeded { names.append("limit") }
    if failure.isRateLimitExceeded { names.append("rate") }
    if failure.isNotElectionLeader { names.append("not leader") }
    if failure.isElectionWithoutLeader { names.append("without leader") }
    return names
  }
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
