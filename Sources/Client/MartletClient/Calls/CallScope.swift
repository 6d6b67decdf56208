import MartletRPC

/// What the calls of one view of a client have in common.
struct CallScope {
  let caller: CallExecutor
  /// Kept, because letting go of the client closes it; nil for what the client does by itself.
  let client: Client?
  var deadline: Duration?
  /// What all keys and names begin with; taken off the answers.
  var prefix: [UInt8] = []
  /// Whether calls that the user's rate limit rejects are repeated, each time with a new deadline.
  var retriesOverRate = false

  func call<Response>(
    _ name: CallName,
    _ effect: RequestEffect,
    at endpoint: String? = nil,
    _ body: (CallExecutor.Attempt) async throws(RPCError) -> Response
  ) async throws(ClientError) -> Response {
    guard retriesOverRate else {
      return try await caller.call(name, effect, deadline: deadline, at: endpoint, body)
    }
    return try await retryingOverRate { () async throws(ClientError) -> Response in
      try await caller.call(name, effect, deadline: deadline, at: endpoint, body)
    }
  }

  func key(_ key: some BytesConvertible) -> [UInt8] {
    prefix.isEmpty ? key.bytes : prefix + key.bytes
  }

  /// A key of an answer as the view's user knows it.
  func stripped(_ key: [UInt8]) -> [UInt8] {
    prefix.isEmpty ? key : Array(key.dropFirst(prefix.count))
  }
}
