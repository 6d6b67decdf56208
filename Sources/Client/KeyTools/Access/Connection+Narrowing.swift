package import MartletClient
package import MartletProto

// A view of the store for a user who may read only some of its keys.
extension Connection {
  /// The permissions of all roles that the user has. Users may ask this about themselves.
  package func permissions(of user: String) async throws(ClientError) -> [Authpb.Permission] {
    var permissions: [Authpb.Permission] = []
    let names: [String] = try await client.auth.roles(of: user)
    for role in try await roles(names) { permissions += try role.get().perm }
    return permissions
  }

  /// Whether the server grants a call that needs the root role, as it does to all while authentication is disabled.
  package func isRoot() async throws(ClientError) -> Bool {
    do throws(ClientError) {
      let _: Etcdserverpb.AuthRoleListResponse =
        try await call("Auth/RoleList", Etcdserverpb.AuthRoleListRequest(), isRead: true)
      return true
    } catch {
      guard error.code == .permissionDenied || error.code == .userNameEmpty else { throw error }
      return false
    }
  }

  /// A connection whose ranges and watches omit the keys that `user` may not read. It is for showing keys: an export or a
  /// copy through it would be incomplete.
  ///
  /// The result is unchanged if the user may read all of `range`. It is also unchanged if the user may read none of it, or
  /// if the name is empty or not that of the caller, so that the server rejects the read.
  package func narrowed(
    to user: String,
    in range: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> Connection {
    guard !user.isEmpty, try await !mayRead(range), let granted = try? await permissions(of: user)
    else { return self }
    let keys = PermittedKeys(granted, for: .read)
    var copy: Connection = self
    if !keys.parts(of: range).isEmpty { copy.readable = keys }
    return copy
  }

  /// The server checks the permissions for both branches of a transaction, so the range need not be read.
  private func mayRead(_ range: Etcdserverpb.RangeRequest) async throws(ClientError) -> Bool {
    var probe = Etcdserverpb.RangeRequest(key: range.key, rangeEnd: range.rangeEnd)
    probe.serializable = true
    do throws(ClientError) {
      _ = try await txn(.init(failure: [.init(request: .requestRange(probe))]), isRead: true)
      return true
    } catch {
      guard error.code == .permissionDenied else { throw error }
      return false
    }
  }

  /// The ranges to watch for the keys of a prefix.
  package func watchedRanges(prefix: [UInt8]) -> [KeyRange] {
    readable?.parts(of: .prefix(prefix)).map { .range(from: $0.start, to: $0.rangeEnd) }
      ?? [.prefix(prefix)]
  }

  /// The response that the request would get from a store with only the keys of `readable`.
  func read(
    _ request: Etcdserverpb.RangeRequest,
    within readable: PermittedKeys
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse {
    let parts: [PermittedKeys.Span] = readable.parts(of: request)
    guard parts.count != 1 else { return try await read(parts[...], like: request)[0] }
    var counting: Etcdserverpb.RangeRequest = request
    counting.countOnly = true
    // The header of one read gives all others their revision.
    let anyKey: [UInt8] = readable.spans[0].start
    var result = try await read([.init(key: anyKey, rangeEnd: [])], like: counting)[0]
    if counting.revision <= 0 { counting.revision = result.revision }
    let counts: [Int64] = try await read(parts[...], like: counting).map(\.count)
    result.count = counts.reduce(0, +)
    guard !request.countOnly else { return result }

    var reading: Etcdserverpb.RangeRequest = request
    reading.revision = counting.revision
    let limit: Int = request.limit > 0 ? Int(request.limit) : .max
    var rest = Array(zip(parts, counts).filter { $0.1 > 0 })[...]
    while !rest.isEmpty, !result.more, result.kvs.count < limit {
      var next: [PermittedKeys.Span] = []
      var expected = Int64(result.kvs.count)
      while expected < limit, let (part, count) = rest.popFirst() {
        next.append(part)
        expected += count
      }
      for response in try await read(next[...], like: reading) where !result.more {
        result.kvs += response.kvs
        result.more = response.more
      }
    }
    result.more = result.more || !rest.isEmpty || result.kvs.count > limit
    result.kvs = Array(result.kvs.prefix(limit))
    return result
  }

  /// Reads each part with the options of `request`, in as few transactions as the server allows.
  private func read(
    _ parts: ArraySlice<PermittedKeys.Span>,
    like request: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> [Etcdserverpb.RangeResponse] {
    let requests: [Etcdserverpb.RangeRequest] = parts.map { $0.request(like: request) }
    guard requests.count == 1 else { return try await ranges(requests[...]) }
    return [try await call("KV/Range", requests[0], isRead: true)]
  }
}
