import MartletClient
import MartletProto

/// Finds out, without changing a key, whether the server would reject one of an import's writes for its size, a permission or the limit
/// of a prefix.
struct ImportCheck {
  private let connection: Connection
  /// Nil until it is known. Root may write every key, and learns all limits at once.
  private var isRoot: Bool?
  /// The limits of the keys so far, with their use before the import and after these writes.
  private var uses: [(initial: Martletpb.LimitUse, current: Martletpb.LimitUse)] = []
  /// The first limit that one of several transactions would exceed.
  private var exceeded: ExceededLimit?
  private var largest: Etcdserverpb.PutRequest?

  init(_ connection: Connection) {
    self.connection = connection.waitingForRate
  }

  /// The changes of one transaction. Throws `RejectedWrite` or `ClientError`.
  mutating func add(_ changes: [KeyImport.Change]) async throws {
    guard !changes.isEmpty else { return }
    let keys: [[UInt8]] = changes.map(\.goal.key)
    if isRoot == nil {
      isRoot = try await connection.isRoot()
      if isRoot == true { try await learnLimits(of: []) }
    }
    if isRoot == false {
      try await probe(keys)
      try await learnLimits(of: keys)
    }
    for index in uses.indices {
      let before: Martletpb.LimitUse = uses[index].current
      Self.count(changes, in: &uses[index].current)
      exceeded = exceeded ?? ExceededLimit(from: before, to: uses[index].current)
    }
    for entry in changes.compactMap(\.goal.entry)
    where entry.key.count + entry.value.count > largest?.contentBytes ?? -1 {
      largest = .init(key: entry.key, value: entry.value)
    }
  }

  /// Call it after the last change. With `isAtOnce`, all changes are one transaction, in which deletions free space for puts.
  func finish(isAtOnce: Bool) async throws {
    let together = uses.compactMap { ExceededLimit(from: $0.initial, to: $0.current) }
    if let limit = isAtOnce ? together.first : exceeded { throw limit }
    if let largest { try await probe(puts: [largest]) }
  }

  /// Without keys, it asks for all limits. etcd has none.
  private mutating func learnLimits(of keys: [[UInt8]]) async throws(ClientError) {
    do throws(ClientError) {
      let request = Martletpb.ListLimitsRequest(keys: keys)
      let response: Martletpb.ListLimitsResponse =
        try await connection.call("Limits/ListLimits", request, isRead: true)
      let known = Set(uses.map(\.initial.limit?.name))
      for use in response.limits where use.limit?.subject == .prefix {
        if !known.contains(use.limit?.name) { uses.append((use, use)) }
      }
    } catch {
      guard error.isUnimplemented || error.code == .permissionDenied else { throw error }
    }
  }

  private static func count(_ changes: [KeyImport.Change], in use: inout Martletpb.LimitUse) {
    guard let prefix = use.limit?.name else { return }
    for change in changes where change.goal.key.starts(with: prefix) {
      if let old = change.old {
        use.bytes -= Int64(old.key.count + old.value.count)
        use.keys -= 1
      }
      if let new = change.goal.entry {
        use.bytes += Int64(new.key.count + new.value.count)
        use.keys += 1
      }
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

  /// Nil if the server accepts this change of the use. A sum that does not grow may be above its limit.
  init?(from before: Martletpb.LimitUse, to after: Martletpb.LimitUse) {
    guard let limit = after.limit else { return nil }
    prefix = limit.name
    if limit.keys > 0, after.keys > max(limit.keys, before.keys) {
      most = limit.keys
      unit = "key"
    } else if limit.bytes > 0, after.bytes > max(limit.bytes, before.bytes) {
      most = limit.bytes
      unit = "byte"
    } else {
      return nil
    }
  }

  var description: String {
    "limit exceeded: the prefix \(KeyText.quoted(prefix)) allows \(most) \(unit)\(most == 1 ? "" : "s")"
  }
}

extension Etcdserverpb.PutRequest {
  fileprivate var contentBytes: Int { key.count + value.count }
}
