import MartletBase
package import MartletProto

/// The changes of one key that the store still has.
package struct KeyChanges: Sendable {
  package enum Change: Sendable {
    case put(Mvccpb.KeyValue)
    /// The key was deleted at this revision.
    case delete(revision: Int64)

    package init(_ event: WatchEvent) {
      self = event.kind == .put ? .put(event.keyValue.message) : .delete(revision: event.revision)
    }

    package var revision: Int64 {
      switch self {
      case .put(let pair): pair.modRevision
      case .delete(let revision): revision
      }
    }
  }

  /// Why `readBack` has ended.
  package enum End: String, Sendable {
    /// With the creation of the key. It may have lived before.
    case creation
    /// Earlier changes are compacted.
    case compaction
    /// The caller wanted no more.
    case limit
  }

  let connection: any HistoryConnection
  let key: [UInt8]

  package init(connection: any HistoryConnection, key: [UInt8]) {
    self.connection = connection
    self.key = key
  }

  /// Up to `limit` puts since the key was created, the newest first, each as `keep` has converted it. They are found by cheap
  /// reads of the key at earlier revisions.
  ///
  /// `before`: Only older ones than this revision; 0 for all.
  package func readBack<Kept: Sendable>(
    before: Int64 = 0,
    limit: Int,
    keep: @escaping @Sendable (Mvccpb.KeyValue) -> Kept
  ) async throws -> (versions: [Kept], end: End) {
    var search: VersionSearch<Kept>
    switch try await read(at: [max(0, before - 1)], keep)[0] {
    case .found(let newest): search = VersionSearch(from: newest, limit: limit)
    case .absent: return ([], .creation)
    case .compacted: return ([], .compaction)
    }
    while case let revisions = search.nextRevisions(), !revisions.isEmpty {
      for (revision, reading) in zip(revisions, try await read(at: revisions, keep)) {
        search.add(reading, at: revision)
      }
    }
    return search.result
  }

  private func read<Kept: Sendable>(
    at revisions: [Int64],
    _ keep: @escaping @Sendable (Mvccpb.KeyValue) -> Kept
  ) async throws -> [VersionSearch<Kept>.Reading] {
    try await Concurrency.map(revisions) { revision -> VersionSearch<Kept>.Reading in
      do throws(ClientError) {
        let request = Etcdserverpb.RangeRequest(key: key, revision: revision)
        guard let pair = try await connection.read(request).kvs.first else { return .absent }
        return .found(.init(pair, keeping: keep(pair)))
      } catch {
        guard error.code == .compacted else { throw error }
        return .compacted
      }
    }
  }

  /// How many changes are found by reads. The others are found by a watch.
  private static let readBackMax = 100

  /// The last changes, the oldest first.
  package func last(_ limit: Int) async throws -> [Change] {
    let (newest, end) = try await readBack(limit: min(limit, Self.readBackMax)) { Change.put($0) }
    guard newest.count < limit, end != .compaction else { return newest.reversed() }
    var older: [Change] = []
    try await read(before: newest.last?.revision ?? .max) { change in
      older.append(change)
      // Removing many at once is cheaper than one at a time.
      if older.count / 2 >= limit { older.removeFirst(older.count - limit) }
    }
    return Array(older.suffix(limit - newest.count)) + newest.reversed()
  }

  /// Calls `body` with each change up to now, or before a revision, the oldest first. Returns the
  /// oldest revision that the store still has: of the changes before it, only the last one is
  /// reported, if the key existed then.
  ///
  /// The member may have to read the store's whole history for it.
  @discardableResult
  package func read(
    before end: Int64 = .max,
    _ body: (Change) async throws -> Void
  ) async throws -> Int64 {
    let now = try await connection.read(Etcdserverpb.RangeRequest(key: key))
    // A key that does not exist may have been deleted at any revision.
    let last = min(now.kvs.first?.modRevision ?? now.header?.revision ?? 0, end - 1)
    var reported: Int64 = 0
    while true {
      let oldest = try await connection.oldestRevision(reading: key)
      do {
        var request = Etcdserverpb.RangeRequest(key: key)
        request.revision = oldest
        if let pair = try await connection.read(request).kvs.first, pair.modRevision > reported,
          pair.modRevision < end
        {
          reported = pair.modRevision
          try await body(.put(pair))
        }
        // The read does not show a deletion at the oldest revision.
        let next: Int64 = max(reported + 1, oldest)
        if next <= last {
          try await connection.forEachEvent([.key(key)], next...last) { event in
            reported = event.revision
            try await body(Change(event))
          }
        }
        return oldest
      } catch let error as ClientError where error.code == .compacted {
        // The store was compacted meanwhile. The list continues with the revisions that are left.
      }
    }
  }
}
