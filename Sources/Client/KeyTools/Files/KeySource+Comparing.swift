import MartletClient
package import MartletProto

extension KeySource {
  /// Calls `body` with the stored keys of a prefix that the source lacks, as many at a time as one transaction takes.
  package func forEachSurplus(
    prefix: [UInt8],
    at revision: Int64 = 0,
    _ connection: Connection,
    _ body: ([[UInt8]]) async throws -> Void
  ) async throws {
    var pages = KeyPages<Etcdserverpb.RangeResponse>(connection, prefix: prefix, revision: revision)
    pages.request.keysOnly = true
    var batch: [[UInt8]] = []
    for try await page in pages {
      for pair in page.kvs where !contains(pair.key) {
        batch.append(pair.key)
        guard batch.count == KeyImport.batchKeys else { continue }
        try await body(batch)
        batch = []
      }
    }
    if !batch.isEmpty { try await body(batch) }
  }

  /// Calls `body` with each key of the prefix that differs between the store and the source: first in the order of the
  /// source, and then those that it lacks. Throws if the source has keys, but none with the prefix.
  package func forEachDifference(
    prefix: [UInt8],
    at revision: Int64,
    _ connection: Connection,
    _ body: (_ stored: Mvccpb.KeyValue?, _ new: Mvccpb.KeyValue?) throws -> Void
  ) async throws {
    var first = Etcdserverpb.RangeRequest(key: Etcdserverpb.RangeRequest.prefix(prefix).key)
    first.countOnly = true
    let fixed: Int64 = revision > 0 ? revision : try await connection.range(first).revision
    var hasKeys: Bool = false
    try await forEachBatch { batch in
      let entries: [KeyEntry] = batch.filter { $0.key.starts(with: prefix) }
      hasKeys = hasKeys || !entries.isEmpty
      try await connection.inBoundedGroups(entries) { group, bounded in
        try await bounded.values(of: group.map(\.key), at: fixed)
      } _: { group, stored in
        for (entry, old) in zip(group, stored) where old?.value != entry.value {
          try body(old, Mvccpb.KeyValue(key: entry.key, value: entry.value))
        }
      }
    }
    guard hasKeys || count == 0 else {
      throw InputError(
        .content,
        "\(name) has no key with the prefix \(KeyText.quoted(prefix)); if its names omit the prefix, add --key-prefix"
      )
    }
    try await forEachSurplus(prefix: prefix, at: fixed, connection) { keys in
      try await connection.inBoundedGroups(keys) { group, bounded in
        try await bounded.values(of: group, at: fixed)
      } _: { _, stored in
        for old in stored { try body(old, nil) }
      }
    }
  }
}
