/// What a watch has seen of the store's history. It shows whether a restore has replaced that history during an interruption.
struct WatchHistory {
  /// The latest revision that the watch has passed.
  var revision: Int64 = 0
  /// The latest event that was delivered.
  var event: WatchEvent?

  /// Throws `compacted`, as after a restore with `--mark-compacted`, if the store is behind `revision` or lacks `event`.
  /// `memberRevision` is that of the member at which the watch has resumed.
  func verify(_ range: KeyRange, memberRevision: Int64, _ kv: KV) async throws(ClientError) {
    // The member may only be lagging.
    if memberRevision < revision {
      let current = try await kv.currentRevision(readingIn: range)
      guard current >= revision else { throw Self.replaced(at: current) }
    }
    guard let event else { return }
    let stored: RangeResult
    do {
      stored = try await kv.range(.key(event.key), RangeOptions(revision: event.revision))
    } catch {
      if error.code == .compacted { return }
      throw error.code == .futureRevision ? Self.replaced(at: memberRevision) : error
    }
    guard stored.keyValues == (event.kind == .put ? [event.keyValue] : []) else {
      throw Self.replaced(at: stored.header.revision)
    }
  }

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
