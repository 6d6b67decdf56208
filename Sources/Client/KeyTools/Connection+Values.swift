import MartletBase
import MartletClient
import MartletProto
import MartletRPC

extension Connection {
  /// The keys at a revision, where 0 is the current one; nil for those that do not exist.
  func values(
    of keys: [[UInt8]],
    at revision: Int64 = 0,
    isKeysOnly: Bool = false
  ) async throws(ClientError) -> [Mvccpb.KeyValue?] {
    try await values(of: keys.map { ($0, revision) }[...], isKeysOnly: isKeysOnly)
  }

  /// Passes the items to `read` and its result to `body`. If a response to `read` would be too large, as when large values follow
  /// small ones, it does so for a few items at a time. `read` must use the connection that it is given.
  func inBoundedGroups<Item, Result>(
    _ items: [Item],
    read: ([Item], Connection) async throws -> Result,
    _ body: ([Item], Result) async throws -> Void
  ) async throws {
    var rest: ArraySlice<Item> = items[...]
    var size = PageSize(firstKeys: Int64(items.count), isKeysOnly: false)
    while !rest.isEmpty {
      let group: [Item] = Array(rest.prefix(Int(size.keys)))
      var bounded: Connection = self
      bounded.responseBytesMax = size.responseBytesMax
      let result: Result
      do {
        result = try await read(group, bounded)
      } catch let error as ClientError where error.kind == .messageTooLarge && size.keys > 1 {
        size.shrink()
        continue
      }
      try await body(group, result)
      rest = rest.dropFirst(group.count)
    }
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
      // The halves of a response would together exceed `responseBytesMax` too.
      let isOverBound: Bool = error.kind == .messageTooLarge && responseBytesMax != .max
      guard error.code == .tooManyOperations || error.isTooLarge, !isOverBound, requests.count > 1
      else { throw error }
      let middle = requests.startIndex + requests.count / 2
      let halves = try await Concurrency.map([requests[..<middle], requests[middle...]]) {
        half async throws(ClientError) in try await ranges(half)
      }
      return halves[0] + halves[1]
    }
  }
}
