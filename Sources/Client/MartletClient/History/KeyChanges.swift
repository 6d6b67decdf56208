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

  /// Calls `body` with the puts since the key was created, the newest first, until it returns false. Each is a
  /// cheap read: the key as it was before the put that was found last.
  ///
  /// `before`: Only older ones than this revision; 0 for all.
  package func readBack(
    before: Int64 = 0,
    _ body: (Mvccpb.KeyValue) throws -> Bool
  ) async throws -> End {
    var request = Etcdserverpb.RangeRequest(key: key)
    request.revision = max(0, before - 1)
    while true {
      let found: Mvccpb.KeyValue?
      do throws(ClientError) {
        found = try await connection.read(request).kvs.first
      } catch {
        guard error.code == .compacted else { throw error }
        return .compaction
      }
      guard let found else { return .creation }
      let isWanted = try body(found)
      guard found.version > 1, found.modRevision > 1 else { return .creation }
      guard isWanted else { return .limit }
      request.revision = found.modRevision - 1
    }
  }

  /// How many changes are looked for one by one.
  private static let readBackMax = 100

  /// The last changes, the oldest first.
  package func last(_ limit: Int) async throws -> [Change] {
    var newest: [Change] = []
    let end = try await readBack { pair in
      newest.append(.put(pair))
      return newest.count < min(limit, Self.readBackMax)
    }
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
