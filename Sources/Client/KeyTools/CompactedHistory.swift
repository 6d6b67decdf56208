import MartletClient
import MartletProto

extension Connection {
  /// The oldest revision that can still be read: everything before it is compacted. Returns 1 when nothing
  /// is compacted.
  ///
  /// The API does not tell this revision, so it is found by reading `key` at old revisions, for which the
  /// caller needs permission. The store may be compacted further at any time.
  func oldestRevision(reading key: [UInt8]) async throws(ClientError) -> Int64 {
    var request = Etcdserverpb.RangeRequest(key: key)
    request.countOnly = true
    let newest = try await range(request).header?.revision ?? 1
    var low: Int64 = 1
    var high = newest
    // The first guess is that nothing is compacted.
    var middle = low
    while low < high {
      request.revision = middle
      do throws(ClientError) {
        _ = try await range(request)
        high = middle
      } catch  where error.code == .compacted {
        low = middle + 1
      }
      middle = low + (high - low) / 2
    }
    return low
  }
}
