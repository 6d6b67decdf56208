import MartletBase
import MartletClient
import MartletKeyTools
import MartletProto

/// What `make-mirror` examines before it copies, so that the copy is exact and the source stays unharmed.
struct MirrorCheck {
  let source: Connection
  let prefix: [UInt8]
  let destination: Connection
  /// Replaces `prefix` in the keys at the destination.
  let replacement: [UInt8]

  /// Throws if the mirror would copy its own copies, or delete its originals. Returns the source's current revision.
  func checkOverlap(isDeleting: Bool) async throws -> Int64 {
    let request = Etcdserverpb.RangeRequest(key: prefix.isEmpty ? [0] : prefix, countOnly: true)
    let header: Etcdserverpb.ResponseHeader = try await source.range(request).header ?? .init()
    let isInside: Bool = replacement.starts(with: prefix)
    guard isInside || (isDeleting && prefix.starts(with: replacement)) else {
      return header.revision
    }
    let members: Etcdserverpb.MemberListResponse = try await destination.call(
      "Cluster/MemberList",
      Etcdserverpb.MemberListRequest(),
      isRead: true
    )
    guard members.header?.clusterID == header.clusterID,
      try await sharesKeys(under: isInside ? replacement : prefix)
    else { return header.revision }
    throw Failure.badArguments("the destination overlaps the source, in the same cluster")
  }

  /// Equal IDs prove nothing: clusters with equal flags have them, and a proxy may add a namespace to one side.
  private func sharesKeys(under shared: [UInt8]) async throws -> Bool {
    let key: [UInt8] =
      shared + "martlet-mirror-probe-\(Hex.encode(UInt64.random(in: 0 ... .max)))".utf8
    _ = try await destination.txn(.init(success: [.put(.init(key: key))]))
    let found: Etcdserverpb.RangeResponse = try await source.range(.init(key: key))
    _ = try await destination.txn(.init(success: [.delete(key)]), isRead: true)
    return !found.kvs.isEmpty
  }

  /// Throws if the destination has keys that the source lacks at `revision`. They may be copies of keys that the source has
  /// deleted since an earlier run, and no later change would remove them.
  func refuseSurplus(at revision: Int64) async throws {
    var count: Int = 0
    var example: [UInt8]?
    try await forSurplus(at: revision) { keys in
      count += keys.count
      example = example ?? keys.first
    }
    guard let example else { return }
    throw Failure(
      .error,
      "the destination has \(count) keys that the source lacks, such as \(KeyText.quoted(example))",
      detail: "nothing was copied; add --delete for an exact copy, or --merge to keep them"
    )
  }

  func deleteSurplus(at revision: Int64, _ writer: inout MirrorWriter) async throws {
    var request: Etcdserverpb.RangeRequest = .prefix(prefix)
    request.revision = revision
    request.countOnly = true
    let isSourceEmpty: Bool = try await source.range(request).count == 0
    var count: Int = 0
    try await forSurplus(at: revision) { keys in
      // The source may have lost its data, of which the destination then has the last copy.
      guard !isSourceEmpty else {
        throw Failure(
          .error,
          "the source has no keys with the prefix, so --delete would empty the destination",
          detail: "if that is intended, delete the destination's keys with `martletctl del`"
        )
      }
      try await writer.write(keys.map { .delete($0) })
      count += keys.count
    }
    if count > 0 { Streams.warn("deleted \(count) keys that the source lacks") }
  }

  private func forSurplus(
    at revision: Int64,
    _ body: ([[UInt8]]) async throws -> Void
  ) async throws {
    var surplus = SurplusKeys(
      source: source,
      prefix: prefix,
      revision: revision,
      destination: destination,
      prefix: replacement
    )
    do {
      while let keys = try await surplus.next() { try await body(keys) }
    } catch let error as ClientError where error.code == .permissionDenied {
      throw Failure(error).adding(
        "the user needs permission for the whole prefix on both sides; add --merge to copy without comparing"
      )
    }
  }
}
