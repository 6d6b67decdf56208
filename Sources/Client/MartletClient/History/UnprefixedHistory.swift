import MartletProto
import MartletRPC

/// The library's `HistoryConnection`. Its keys include the namespace's prefix.
struct UnprefixedHistory: HistoryConnection {
  private var scope: CallScope

  init(_ scope: CallScope) {
    self.scope = scope
    self.scope.prefix = []
  }

  /// Half of the deadline, so that a probe's result arrives before it.
  var timeout: Duration { (scope.deadline ?? .seconds(10)) / 2 }

  func read(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse {
    try await KV(scope: scope).send(request)
  }

  func describe(
    _ changes: [Martletpb.KeyChange]
  ) async throws(ClientError) -> Martletpb.DescribeChangesResponse {
    try await scope.call("History/DescribeChanges", .read) { attempt async throws(RPCError) in
      try await HistoryClient(attempt.client).describeChanges(
        .init(changes: changes),
        options: attempt.options
      )
    }
  }

  func watch(_ ranges: [KeyRange], _ options: WatchOptions) async throws -> [Watch] {
    var watches: [Watch] = []
    for range in ranges { watches.append(try await scope.watch(range, options)) }
    return watches
  }
}
