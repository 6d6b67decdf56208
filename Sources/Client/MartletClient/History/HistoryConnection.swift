package import MartletProto

/// The calls with which the history of keys is read. The library makes them in a namespace, and the tools with their own retries.
package protocol HistoryConnection: Sendable {
  /// The time after which a silent watch is probed.
  var timeout: Duration { get }

  func read(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse
  func describe(
    _ changes: [Martletpb.KeyChange]
  ) async throws(ClientError) -> Martletpb.DescribeChangesResponse
  /// One watch for each range.
  func watch(_ ranges: [KeyRange], _ options: WatchOptions) async throws -> [Watch]
}

extension HistoryConnection {
  /// When and by whom each change was made, in calls of at most `countMax` changes and `keyBytesMax` bytes of keys.
  package func origins(
    of changes: [Martletpb.KeyChange],
    countMax: Int,
    keyBytesMax: Int
  ) async throws(ClientError) -> [Martletpb.ChangeOrigin] {
    var origins: [Martletpb.ChangeOrigin] = []
    while origins.count < changes.count {
      var part: [Martletpb.KeyChange] = []
      var bytes: Int = 0
      for change in changes[origins.count...].prefix(countMax) {
        bytes += change.key.count
        guard bytes <= keyBytesMax || part.isEmpty else { break }
        part.append(change)
      }
      let response: Martletpb.DescribeChangesResponse = try await describe(part)
      guard response.origins.count == part.count else {
        throw .malformed("the response does not describe each change")
      }
      origins += response.origins
    }
    return origins
  }

  /// The oldest revision that can still be read: everything before it is compacted. Returns 1 when nothing
  /// is compacted.
  ///
  /// The API does not tell this revision, so it is found by reading `key` at old revisions, for which the
  /// caller needs permission. The store may be compacted further at any time.
  package func oldestRevision(reading key: [UInt8]) async throws(ClientError) -> Int64 {
    var request = Etcdserverpb.RangeRequest(key: key)
    request.countOnly = true
    let newest = try await read(request).header?.revision ?? 1
    var low: Int64 = 1
    var high = newest
    // The first guess is that nothing is compacted.
    var middle = low
    while low < high {
      request.revision = middle
      do throws(ClientError) {
        _ = try await read(request)
        high = middle
      } catch  where error.code == .compacted {
        low = middle + 1
      }
      middle = low + (high - low) / 2
    }
    return low
  }
}
