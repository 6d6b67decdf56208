/// What a watch has seen of the store's history. It shows whether a restore has replaced that history during an interruption.
struct WatchHistory {
  /// The latest revision that the watch has passed.
  var revision: Int64 = 0
  /// The latest event that was delivered.
  private var event: WatchEvent?
  /// The latest put. A deletion proves little, because another history may lack the key too.
  private var put: WatchEvent?
  /// No key was written after this revision, up to `revision`. Nil if the watch would not know.
  var quietSince: Int64?

  mutating func record(_ events: [WatchEvent]) {
    guard let last = events.last else { return }
    event = last
    put = events.last { $0.kind == .put } ?? put
    if quietSince != nil { quietSince = last.revision }
  }

  /// Throws `compacted`, as after a restore with `--mark-compacted`, if the store is behind `revision` or contradicts the rest.
  /// `memberRevision` is that of the member at which the watch has resumed.
  func verify(_ range: KeyRange, memberRevision: Int64, _ kv: KV) async throws(ClientError) {
    // The member may only be lagging.
    if memberRevision < revision {
      let current = try await kv.currentRevision(readingIn: range)
      guard current >= revision else { throw Self.replaced(at: current) }
    }
    do {
      try await compareEvents(range, kv)
    } catch {
      // A restore between two of its reads.
      guard error.code == .futureRevision else { throw error }
      throw Self.replaced(at: try await kv.currentRevision(readingIn: range))
    }
  }

  private func compareEvents(_ range: KeyRange, _ kv: KV) async throws(ClientError) {
    func expect(
      _ expected: [KeyValue],
      in range: KeyRange,
      _ options: RangeOptions
    ) async throws(ClientError) {
      let stored: RangeResult
      do {
        stored = try await read(range, options, kv)
      } catch {
        guard error.code == .compacted else { throw error }
        return try await verifyNotCompacted(range, kv)
      }
      guard stored.keyValues == expected else { throw Self.replaced(at: stored.header.revision) }
    }
    if let put {
      try await expect([put.keyValue], in: .key(put.key), RangeOptions(revision: put.revision))
    }
    if let event, event.kind == .delete {
      try await expect([], in: .key(event.key), RangeOptions(revision: event.revision))
    }
    if let quietSince, quietSince < revision {
      var options = RangeOptions(limit: 1, revision: revision, keysOnly: true)
      options.modRevisionMin = quietSince + 1
      try await expect([], in: range, options)
    }
  }

  /// Repeats a failed read by itself. A balancer that sends calls to each member in turn would fail every new attempt at the
  /// whole sequence while one member hangs.
  private func read(
    _ range: KeyRange,
    _ options: RangeOptions,
    _ kv: KV
  ) async throws(ClientError) -> RangeResult {
    for _ in 1..<Self.readAttemptsMax {
      do {
        return try await kv.range(range, options)
      } catch {
        guard error.isTransient, !Task.isCancelled else { throw error }
      }
    }
    return try await kv.range(range, options)
  }

  private static let readAttemptsMax: Int = 3

  /// A lagging member may accept a position that the cluster has compacted, and which therefore cannot be verified.
  private func verifyNotCompacted(_ range: KeyRange, _ kv: KV) async throws(ClientError) {
    func isCompacted(_ revision: Int64) async throws(ClientError) -> Bool {
      do {
        _ = try await kv.count(.key(range.start), RangeOptions(revision: revision))
        return false
      } catch {
        guard error.code == .compacted else { throw error }
        return true
      }
    }
    var (compacted, readable) = (revision + 1, try await kv.currentRevision(readingIn: range))
    guard compacted < readable, try await isCompacted(compacted) else { return }
    // The error names the oldest revision that is left, which no call reports.
    while readable - compacted > 1 {
      let middle = compacted + (readable - compacted) / 2
      if try await isCompacted(middle) { compacted = middle } else { readable = middle }
    }
    throw ClientError(reason: "", endpoint: nil, compactRevision: readable)
  }

  /// The error for a replaced history. `revision` is the store's current one.
  static func replaced(at revision: Int64) -> ClientError {
    ClientError(
      .compacted,
      "the cluster was restored to an earlier state; read the keys again",
      outcome: .refused,
      compactRevision: revision
    )
  }
}

extension KV {
  /// The cluster's revision, by a linearizable read that needs only the permission for `range`.
  func currentRevision(readingIn range: KeyRange) async throws(ClientError) -> Int64 {
    try await self.range(.key(range.start), RangeOptions(keysOnly: true)).header.revision
  }
}
