import Synchronization

/// The isolation level of `Client.transact`.
public enum Isolation: Sendable, Hashable {
  /// As if they had happened one after the other: a transaction is run again when anything that it
  /// read has changed.
  case serializable
  /// Each reads one state of the store, and of two that write the same key one is run again. What
  /// was only read may have changed: two may each write what the other has read.
  case snapshot
}

/// The store as a closure of `Client.transact` sees it: every read from one revision, with its own
/// writes on top, which are buffered until the end. Reads hold no lock. They throw the errors of `KV.get`.
public final class StoreTransaction: Sendable {
  private let kv: KV
  private let state = Mutex(State())

  private struct State {
    /// The revision of all reads; 0 before the first.
    var revision: Int64 = 0
    /// The keys that were read, alone or with a prefix; nil for one that is missing.
    var reads: [[UInt8]: KeyValue?] = [:]
    /// The prefixes that were read.
    var prefixes: Set<[UInt8]> = []
    /// nil deletes.
    var writes: [[UInt8]: [UInt8]?] = [:]
    /// The keys of `writes` that change their lease, with the new one.
    var leases: [[UInt8]: LeaseID?] = [:]
    /// The keys that the transaction has deleted. A later put may drop their lease and their fields.
    var deleted: Set<[UInt8]> = []

    func hasRead(prefixOf key: [UInt8]) -> Bool { prefixes.contains { key.starts(with: $0) } }

    /// The keys of a prefix that was read, with the writes on top.
    func content(of prefix: [UInt8]) -> [KeyValue] {
      var pairs: [[UInt8]: KeyValue] = reads.filter { $0.key.starts(with: prefix) }.compactMapValues
      { $0 }
      for (key, value) in writes where key.starts(with: prefix) {
        pairs[key] = value.map { value in
          var pair: KeyValue =
            pairs[key]
            ?? KeyValue(key: key, value: value, createRevision: 0, modRevision: 0, version: 0)
          pair.value = value
          if let lease = leases[key] { pair.leaseID = lease }
          return pair
        }
      }
      return pairs.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
  }

  init(_ kv: KV) {
    self.kv = kv
  }

  /// The value of a key; nil when there is none.
  public func get(_ key: some BytesConvertible) async throws(ClientError) -> [UInt8]? {
    let key = key.bytes
    let known: [UInt8]?? = state.withLock { state in
      if let write = state.writes[key] { return .some(write) }
      return state.reads[key].map { $0?.value }
    }
    if let known { return known }
    let pair: KeyValue? = try await read { options async throws(ClientError) in
      try await kv.range(.key(key), options)
    }.first
    state.withLock { $0.reads[key] = .some(pair) }
    return pair?.value
  }

  /// The keys that begin with `prefix`, in the order of their bytes. A key that the transaction has written has its new value
  /// and its old revisions, which are 0 if it is new.
  ///
  /// With ``Isolation/serializable``, it is a conflict if any key of the prefix is created, changed or deleted before the
  /// commit. The commit names each of the keys, so they must fit into one request.
  public func get(prefix: some BytesConvertible) async throws(ClientError) -> [KeyValue] {
    let prefix: [UInt8] = prefix.bytes
    if !state.withLock({ $0.hasRead(prefixOf: prefix) }) {
      let pairs: [KeyValue] = try await read { options async throws(ClientError) in
        var all: RangeResult?
        for try await page in kv.pages(.prefix(prefix), options) {
          if all == nil { all = page } else { all?.keyValues += page.keyValues }
        }
        guard let all else { throw ClientError.malformed("the range has no page") }
        return all
      }
      state.withLock { state in
        state.prefixes.insert(prefix)
        for pair in pairs { state.reads[pair.key] = pair }
      }
    }
    return state.withLock { $0.content(of: prefix) }
  }

  /// The revision of all reads; 0 before the first.
  var revision: Int64 { state.withLock { $0.revision } }

  /// Reads at the transaction's revision, which the first read determines.
  private func read(
    _ send: (RangeOptions) async throws(ClientError) -> RangeResult
  ) async throws(ClientError) -> [KeyValue] {
    let wanted: Int64 = revision
    let result: RangeResult = try await send(RangeOptions(revision: wanted))
    state.withLock { if $0.revision == 0 { $0.revision = result.header.revision } }
    // A concurrent first read may have fixed another revision.
    let isStale: Bool = wanted == 0 && revision != result.header.revision
    return isStale ? try await read(send) : result.keyValues
  }

  /// The value of a key as text; nil when there is none.
  public func text(_ key: some BytesConvertible) async throws(ClientError) -> String? {
    try await get(key)?.text
  }

  /// Sets a key when the transaction commits, and attaches it to `lease`, or to no lease if that is
  /// nil. The transaction fails with `invalidArgument` if that would detach a key that it has read from its lease; use
  /// `update`, or delete the key first.
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    lease: LeaseID? = nil
  ) {
    state.withLock {
      $0.writes[key.bytes] = .some(value.bytes)
      $0.leases[key.bytes] = .some(lease)
    }
  }

  /// Sets the value of a key that exists, and keeps its lease. Without such a key the transaction
  /// fails with `keyNotFound`.
  public func update(_ key: some BytesConvertible, _ value: some BytesConvertible) {
    state.withLock { $0.writes[key.bytes] = .some(value.bytes) }
  }

  /// Deletes a key when the transaction commits.
  public func delete(_ key: some BytesConvertible) {
    state.withLock {
      $0.writes[key.bytes] = .some(nil)
      $0.deleted.insert(key.bytes)
    }
  }

  /// The value that was read from the store, unless the transaction has deleted the key since.
  func original(of key: [UInt8]) -> [UInt8]? {
    state.withLock { $0.deleted.contains(key) ? nil : $0.reads[key]??.value }
  }

  /// Throws if changing a key that expires would make it permanent.
  func checkLeases() throws(ClientError) {
    let detached: [UInt8]? = state.withLock { state in
      state.leases.first { key, lease in
        lease == nil && state.reads[key]??.leaseID != nil && !state.deleted.contains(key)
      }?.key
    }
    guard let detached else { return }
    throw .invalid(
      "the put would detach \(detached.text) from its lease; use `update` to keep the lease, or `delete` the key first"
    )
  }

  /// The writes and their conditions; nil when nothing was written.
  func commitment(_ isolation: Isolation) -> Commitment? {
    state.withLock { state in
      guard !state.writes.isEmpty else { return nil }
      var commitment = Commitment()
      switch isolation {
      case .serializable:
        for prefix in state.prefixes {
          commitment.conditions.append(.modRevision(of: .prefix(prefix), .less, state.revision + 1))
        }
        for (key, read) in state.reads {
          if !state.hasRead(prefixOf: key) {
            commitment.conditions.append(
              .modRevision(of: .key(key), .equal, read?.modRevision ?? 0)
            )
          } else if read != nil {
            commitment.requiredKeys.append(key)
          }
        }
      case .snapshot:
        guard state.revision > 0 else { break }
        for key in state.writes.keys {
          // A key that is missing has revision 0. One that was read and is missing now was deleted
          // since, which is a change too.
          commitment.conditions.append(
            state.reads[key].map { .modRevision(of: .key(key), .equal, $0?.modRevision ?? 0) }
              ?? .modRevision(of: .key(key), .less, state.revision + 1)
          )
        }
      }
      commitment.writes = state.writes.map { key, value -> Operation in
        guard let value else { return Operation.delete(key) }
        guard let lease = state.leases[key] else { return .update(key, value) }
        return .put(key, value, lease: lease)
      }
      return commitment
    }
  }
}
