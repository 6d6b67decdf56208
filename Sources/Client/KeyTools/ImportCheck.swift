import MartletClient
import MartletProto
import MartletRPC

/// Finds out, without changing a key, whether the server would reject one of an import's writes for its size, a permission or the limit
/// of a prefix.
struct ImportCheck {
  private let connection: Connection
  /// Nil until it is known.
  private var access: Access?
  /// The limits that are known, with their use after the writes so far.
  private var uses: [Martletpb.LimitUse] = []
  private var largest: Etcdserverpb.PutRequest?

  private enum Access {
    /// The user may write every key, and all limits are known.
    case whole
    case partial
    /// The server has no limits, and does not tell whether the user is root.
    case unknown
  }

  init(_ connection: Connection) {
    self.connection = connection.waitingForRate
  }

  /// The changes of one transaction. Throws `RejectedWrite`, `ExceededLimit` or `ClientError`.
  mutating func add(_ changes: [KeyImport.Change]) async throws {
    guard !changes.isEmpty else { return }
    if access == nil { access = try await learnLimits(of: []) }
    let keys: [[UInt8]] = changes.map(\.entry.key)
    if access != .whole { try await probe(keys) }
    if access == .partial { _ = try await learnLimits(of: keys) }
    for index in uses.indices { try Self.count(changes, in: &uses[index]) }
    for entry in changes.map(\.entry)
    where entry.key.count + entry.value.count > largest?.contentBytes ?? -1 {
      largest = .init(key: entry.key, value: entry.value)
    }
  }

  /// Call it after the last change.
  func finish() async throws {
    if let largest { try await probe(puts: [largest]) }
  }

  /// Without keys, it asks for all limits.
  private mutating func learnLimits(of keys: [[UInt8]]) async throws(ClientError) -> Access {
    do throws(ClientError) {
      let request = Martletpb.ListLimitsRequest(keys: keys)
      let response: Martletpb.ListLimitsResponse =
        try await connection.call("Limits/ListLimits", request, isRead: true)
      for use in response.limits where use.limit?.subject == .prefix {
        if !uses.contains(where: { $0.limit?.name == use.limit?.name }) { uses.append(use) }
      }
      return .whole
    } catch {
      if error.code == .permissionDenied { return .partial }
      guard error.grpcStatus == Int(RPCCode.unimplemented.rawValue) else { throw error }
      return .unknown
    }
  }

  /// As at the server, a sum that does not grow may be above its limit.
  private static func count(
    _ changes: [KeyImport.Change],
    in use: inout Martletpb.LimitUse
  ) throws(ExceededLimit) {
    guard let limit = use.limit else { return }
    let before: Martletpb.LimitUse = use
    for change in changes where change.entry.key.starts(with: limit.name) {
      let oldBytes: Int = change.old.map { $0.key.count + $0.value.count } ?? 0
      use.bytes += Int64(change.entry.key.count + change.entry.value.count - oldBytes)
      if change.old == nil { use.keys += 1 }
    }
    if limit.keys > 0, use.keys > max(limit.keys, before.keys) {
      throw ExceededLimit(prefix: limit.name, most: limit.keys, unit: "key")
    }
    if limit.bytes > 0, use.bytes > max(limit.bytes, before.bytes) {
      throw ExceededLimit(prefix: limit.name, most: limit.bytes, unit: "byte")
    }
  }

  /// Throws `RejectedWrite` for the first key that the user may not write.
  func probe(_ keys: [[UInt8]]) async throws {
    try await probe(puts: keys.map { .init(key: $0) }[...])
  }

  /// Sends the puts in a transaction whose condition never holds, and halves it until the one at fault is left.
  private func probe(puts: ArraySlice<Etcdserverpb.PutRequest>) async throws {
    guard let first = puts.first else { return }
    let request = Etcdserverpb.TxnRequest(
      compare: [.isUnchanged(first.key, -1)],
      success: puts.map { .put($0) }
    )
    do throws(ClientError) {
      _ = try await connection.txn(request, isRead: true)
      return
    } catch {
      guard error.outcome == .refused || error.isTooLarge else { throw error }
      guard puts.count > 1 else {
        throw RejectedWrite(key: first.key, bytes: first.contentBytes, error: error)
      }
    }
    let middle: Int = puts.startIndex + puts.count / 2
    try await probe(puts: puts[..<middle])
    try await probe(puts: puts[middle...])
  }
}

/// An import would exceed the limit of a prefix.
struct ExceededLimit: Error, CustomStringConvertible {
  let prefix: [UInt8]
  let most: Int64
  let unit: String

  var description: String {
    "limit exceeded: the prefix \(KeyText.quoted(prefix)) allows \(most) \(unit)\(most == 1 ? "" : "s")"
  }
}

extension Etcdserverpb.PutRequest {
  fileprivate var contentBytes: Int { key.count + value.count }
}
