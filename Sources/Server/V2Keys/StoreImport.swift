import MartletBase
import MartletProto

/// Writes the nodes of etcd's v2 store to the v3 store.
///
/// The import takes several transactions. The first one claims the marker key, and all others require that the marker is
/// unchanged. Another member can therefore restart an interrupted import at any time, which ends the earlier attempt.
package struct StoreImport: Sendable {
  /// A file or directory of etcd's v2 store.
  package struct SourceNode: Sendable {
    let path: NodePath
    let isDirectory: Bool
    var record: NodeRecord

    /// `value` is nil for a directory. `expiration` is in nanoseconds since 1970, or 0.
    package init(
      path: [UInt8],
      value: [UInt8]?,
      expiration: Int64,
      createdIndex: Int64,
      modifiedIndex: Int64
    ) {
      self.path = NodePath(cleaning: path)
      isDirectory = value == nil
      record = NodeRecord(value: value ?? [], action: .none)
      record.expiration = expiration
      record.createdIndex = createdIndex
      record.modifiedIndex = modifiedIndex
    }
  }

  package enum Phase: Sendable {
    case notStarted
    case started
    case finished
    /// The v3 store has v2 nodes from another source, which an import would overwrite.
    case occupied
  }

  package struct Status: Sendable {
    package let phase: Phase
    /// The revision of the marker; 0 without one.
    fileprivate let marker: Int64
    fileprivate let revision: Int64
  }

  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  private let calls: StoreCalls

  private static let started = NodeRecord(value: Array("started".utf8))
  private static let finished = NodeRecord(value: Array("finished".utf8))
  private static let batchBytesMax = 256 << 10
  /// The size of a transaction in addition to the key and the value of a node.
  private static let overheadBytes = 1024
  /// Leases get this much extra time, so that none expires during the import. `NodeExpiry` revokes them on time.
  private static let leaseMarginSeconds: Int64 = 60

  init(_ calls: StoreCalls) {
    self.calls = calls
  }

  /// Reads the state of the import linearizably. A marker up to `inheritedRevision` came with etcd's v3 data and belongs
  /// to an earlier import.
  package func status(inheritedRevision: Int64) async throws(Failure) -> Status {
    guard await calls.host.waitUntilUpToDate() else {
      throw Failure(description: "the cluster has no quorum")
    }
    // Learners serve only serializable reads. The marker is read last, because an import writes it first.
    let nodes = try await first(in: calls.layout.subtree(of: .root))
    let marker = try await first(in: (calls.layout.importMarker, [])).kvs.first
    let phase: Phase
    if let marker, marker.modRevision > inheritedRevision {
      phase = marker.value == Self.finished.encoded ? .finished : .started
    } else {
      phase = nodes.kvs.isEmpty ? .notStarted : .occupied
    }
    let revision = nodes.header?.revision ?? 0
    return Status(phase: phase, marker: marker?.modRevision ?? 0, revision: revision)
  }

  /// Whether a node was written after this revision.
  package func hasNodes(after revision: Int64) async throws(Failure) -> Bool {
    try await !first(in: calls.layout.subtree(of: .root), since: revision + 1).kvs.isEmpty
  }

  private func first(
    in span: KeyLayout.Span,
    since revision: Int64 = 0
  ) async throws(Failure) -> Etcdserverpb.RangeResponse {
    do throws(KeysError) {
      return try await calls.range(
        .init(
          key: span.key,
          rangeEnd: span.end,
          limit: 1,
          serializable: true,
          minModRevision: revision
        )
      )
    } catch {
      throw Failure(description: String(decoding: error.cause, as: UTF8.self))
    }
  }

  /// Imports `nodes`, in which directories precede their contents. `index` is the index of etcd's v2 store. The
  /// revision rises to that index, so the nodes keep theirs.
  package func run(
    _ nodes: [SourceNode],
    index: Int64,
    from status: Status,
    requestBytesMax: Int
  ) async throws(Failure) {
    if let large = nodes.first(where: { size(of: $0) + Self.overheadBytes > requestBytesMax }) {
      throw Failure(
        description:
          "the value of \(String(decoding: large.path.bytes, as: UTF8.self)) is too large: "
          + "restart with --max-request-bytes=\(size(of: large) + Self.overheadBytes) or more"
      )
    }
    let claim = try await claim(status)
    let live = Self.unexpired(nodes)
    var leases: [NodePath: Int64] = [:]
    var last = claim
    do throws(Failure) {
      var rest = live[...]
      while !rest.isEmpty {
        let batch = batch(from: rest, bytesMax: min(Self.batchBytesMax, requestBytesMax))
        try await grantLeases(for: batch, into: &leases)
        last = try await write(batch, leases: leases, claim: claim)
        rest = rest.dropFirst(batch.count)
      }
    } catch {
      await calls.revokeLeases(Array(leases.values))
      throw error
    }
    // A watcher that has seen all of etcd's events continues at `index + 1`. Others get error 401, and so do all when
    // nodes have expired without an event.
    let next = index + (live.count < nodes.count ? 2 : 1)
    if !nodes.isEmpty, await !calls.host.compactHistory(at: max(next, last)) {
      throw Failure(description: "the revision could not be raised in time")
    }
    let marker = calls.layout.importMarker
    _ = try await transact([.put(marker, Self.finished)], if: [.isUnchanged(marker, since: claim)])
  }

  /// Takes the marker and removes the nodes of an interrupted attempt. Returns the marker's revision.
  private func claim(_ status: Status) async throws(Failure) -> Int64 {
    let marker = calls.layout.importMarker
    let span = calls.layout.subtree(of: .root)
    var compares: [Etcdserverpb.Compare] = [.isUnchanged(marker, since: status.marker)]
    if status.phase != .started { compares.append(.isMissing(span.key, upTo: span.end)) }
    await calls.host.limitHistory()
    return try await transact([.delete(span), .put(marker, Self.started)], if: compares).revision
  }

  /// Omits expired nodes and their contents, and decides which of the others get a lease of their own.
  private static func unexpired(_ nodes: [SourceNode]) -> [SourceNode] {
    let now = SystemTime.wallNanoseconds
    var leaseEnds: [NodePath: Int64] = [.root: 0]
    return nodes.compactMap { node in
      let expiration = node.record.expiration
      guard let above = leaseEnds[node.path.parent], expiration == 0 || expiration > now else {
        return nil
      }
      var node = node
      node.record.ownsLease = expiration != 0 && (above == 0 || expiration < above)
      node.record.leaseEnd = node.record.ownsLease ? expiration : above
      if node.isDirectory { leaseEnds[node.path] = node.record.leaseEnd }
      return node
    }
  }

  private func key(of node: SourceNode) -> [UInt8] {
    node.isDirectory ? calls.layout.directory(node.path) : calls.layout.file(node.path)
  }

  /// The bytes of a node's operation in a transaction, including its record and framing.
  private func size(of node: SourceNode) -> Int {
    key(of: node).count + node.record.value.count + 80
  }

  /// The nodes for the next transaction; at least one.
  private func batch(from nodes: ArraySlice<SourceNode>, bytesMax: Int) -> ArraySlice<SourceNode> {
    var bytes = Self.overheadBytes
    let fitting = nodes.prefix(calls.operationsMax).prefix {
      bytes += size(of: $0)
      return bytes <= bytesMax
    }
    return fitting.isEmpty ? nodes.prefix(1) : fitting
  }

  private func grantLeases(
    for nodes: ArraySlice<SourceNode>,
    into leases: inout [NodePath: Int64]
  ) async throws(Failure) {
    let calls = self.calls
    let now = SystemTime.wallNanoseconds
    let owners = nodes.filter(\.record.ownsLease)
    let granted: [Int64?] = await Concurrency.map(owners) { node in
      let left = max(0, (node.record.expiration - now) / 1_000_000_000)
      return try? await calls.grantLease(seconds: left + Self.leaseMarginSeconds).id
    }
    for (node, lease) in zip(owners, granted) { leases[node.path] = lease }
    guard !granted.contains(nil) else {
      throw Failure(description: "a lease could not be granted; check for alarms and a quorum")
    }
  }

  /// Attaches each node to its own lease, or to that of the nearest directory that has one. Returns the revision.
  private func write(
    _ nodes: ArraySlice<SourceNode>,
    leases: [NodePath: Int64],
    claim: Int64
  ) async throws(Failure) -> Int64 {
    let puts = nodes.map { node -> Etcdserverpb.RequestOp in
      var owner = node.record.leaseEnd == 0 ? NodePath.root : node.path
      while !owner.isRoot, leases[owner] == nil { owner = owner.parent }
      return .put(key(of: node), node.record, lease: leases[owner] ?? 0)
    }
    let isClaimed = Etcdserverpb.Compare.isUnchanged(calls.layout.importMarker, since: claim)
    return try await transact(puts, if: [isClaimed]).revision
  }

  private func transact(
    _ operations: [Etcdserverpb.RequestOp],
    if compares: [Etcdserverpb.Compare] = []
  ) async throws(Failure) -> Etcdserverpb.TxnResponse {
    let response: Etcdserverpb.TxnResponse
    do throws(KeysError) {
      response = try await calls.transact(.init(compare: compares, success: operations))
    } catch {
      throw Failure(description: String(decoding: error.cause, as: UTF8.self))
    }
    guard response.succeeded else {
      throw Failure(description: "another member has taken over the import")
    }
    return response
  }
}
