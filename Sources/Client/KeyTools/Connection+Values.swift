import MartletClient
import MartletProto

extension Connection {
  /// The keys at a revision, where 0 is the current one; nil for those that do not exist.
  func values(
    of keys: [[UInt8]],
    at revision: Int64 = 0,
    isKeysOnly: Bool = false
  ) async throws(ClientError) -> [Mvccpb.KeyValue?] {
    try await values(of: keys.map { ($0, revision) }[...], isKeysOnly: isKeysOnly)
  }

  /// Reads each key at its own revision, in as few transactions as the server allows.
  func values(
    of reads: ArraySlice<(key: [UInt8], revision: Int64)>,
    isKeysOnly: Bool
  ) async throws(ClientError) -> [Mvccpb.KeyValue?] {
    let requests: [Etcdserverpb.RangeRequest] = reads.map { read in
      var request = Etcdserverpb.RangeRequest(key: read.key)
      request.revision = read.revision
      request.keysOnly = isKeysOnly
      return request
    }
    return try await ranges(requests[...]).map(\.kvs.first)
  }

  /// The responses to the requests, read in as few transactions as the server allows.
  func ranges(
    _ requests: ArraySlice<Etcdserverpb.RangeRequest>
  ) async throws(ClientError) -> [Etcdserverpb.RangeResponse] {
    guard !requests.isEmpty else { return [] }
    let operations = requests.map { Etcdserverpb.RequestOp(request: .requestRange($0)) }
    do throws(ClientError) {
      let response = try await waitingForRate.txn(.init(success: operations), isRead: true)
      return response.responses.map { operation in
        guard case .responseRange(let range) = operation.response else { return .init() }
        return range
      }
    } catch {
      guard error.code == .tooManyOperations || error.isTooLarge, requests.count > 1 else {
        throw error
      }
      let middle = requests.startIndex + requests.count / 2
      return try await ranges(requests[..<middle]) + ranges(requests[middle...])
    }
  }
}
