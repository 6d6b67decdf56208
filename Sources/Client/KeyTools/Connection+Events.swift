import MartletBase
package import MartletClient
package import MartletProto

extension Connection: HistoryConnection {
  package func read(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse {
    try await range(request)
  }

  package func describe(
    _ changes: [Martletpb.KeyChange]
  ) async throws(ClientError) -> Martletpb.DescribeChangesResponse {
    try await call(
      "History/DescribeChanges",
      Martletpb.DescribeChangesRequest(changes: changes),
      isRead: true
    )
  }

  package func watch(_ ranges: [KeyRange], _ options: WatchOptions) async throws -> [Watch] {
    try await Concurrency.map(ranges) { try await client.watch($0, options) }
  }

  /// Calls `body` with the changes to the keys of a prefix from revision `first` until now, the oldest first, as far as
  /// they are not compacted. Returns the oldest revision that the store still has, or a later one at which the list had to begin.
  package func forEachChange(
    prefix: [UInt8],
    from first: Int64,
    includesPrevious: Bool = false,
    _ body: (WatchEvent) async throws -> Void
  ) async throws -> Int64 {
    let probe = Etcdserverpb.RangeRequest.prefix(prefix).key
    var request = Etcdserverpb.RangeRequest(key: probe)
    request.countOnly = true
    let last = try await range(request).header?.revision ?? 0
    var next = first
    var oldest: Int64 = 1
    while true {
      oldest = max(oldest, try await oldestRevision(reading: probe))
      next = max(next, oldest)
      guard next <= last else { return oldest }
      do {
        try await forEachEvent(
          watchedRanges(prefix: prefix),
          next...last,
          includesPrevious: includesPrevious
        ) { event in
          next = event.revision + 1
          try await body(event)
        }
        return oldest
      } catch let error as ClientError where error.code == .compacted {
        // The list continues with the revisions that are left. The probe misses the compaction of a limited prefix within `prefix`.
        oldest = max(oldest, error.compactRevision ?? 0)
      }
    }
  }
}
