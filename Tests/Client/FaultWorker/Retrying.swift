import MartletClient

/// Repeats `body` until it succeeds. Throws the errors that no fault of the test justifies.
func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
  while true {
    do {
      return try await body()
    } catch let error as ClientError {
      let expected: [ClientError.Code] = [.leaseLost, .leaseNotFound]
      guard error.outcome != .refused || expected.contains(error.code) else { throw error }
      report("retry", error)
      try await Task.sleep(for: .milliseconds(200))
    }
  }
}

/// Repeats `body` until the task is cancelled.
func repeating(_ body: () async throws -> Void) async throws {
  while true {
    try await retrying(body)
    try await Task.sleep(for: .seconds(1))
  }
}
