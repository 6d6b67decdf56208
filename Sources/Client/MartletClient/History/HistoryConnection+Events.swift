extension HistoryConnection {
  /// How often a watch's progress is requested. etcd does not respond while the watch is behind.
  private static var progressInterval: Duration { .milliseconds(100) }

  /// Calls `body` with the changes of disjoint ranges in these revisions, which must not lie in the future, the oldest first.
  package func forEachEvent(
    _ ranges: [KeyRange],
    _ revisions: ClosedRange<Int64>,
    includesPrevious: Bool = false,
    _ body: (WatchEvent) async throws -> Void
  ) async throws {
    let options = WatchOptions(
      startRevision: revisions.lowerBound,
      includesPrevious: includesPrevious
    )
    let watches: [Watch] = try await watch(ranges, options)
    let asking = Task {
      while !Task.isCancelled {
        for watch in watches { await watch.requestProgress() }
        try? await Task.sleep(for: Self.progressInterval)
      }
    }
    defer { asking.cancel() }
    // The revision up to which each watch has delivered. An event waits until all have reached it.
    var reached = [Int64](repeating: revisions.lowerBound - 1, count: watches.count)
    var waiting: [WatchEvent] = []
    while let slowest = reached.indices.min(by: { reached[$0] < reached[$1] }),
      reached[slowest] < revisions.upperBound,
      let batch = try await nextBatch(of: watches[slowest], ranges[slowest])
    {
      reached[slowest] = max(reached[slowest], batch.revision)
      waiting += batch.events.filter { revisions.contains($0.revision) }
      waiting.sort { $0.revision < $1.revision }
      let complete: Int64 = reached.min() ?? 0
      let ready: ArraySlice<WatchEvent> = waiting.prefix { $0.revision <= complete }
      for event in ready { try await body(event) }
      waiting = Array(waiting.dropFirst(ready.count))
    }
    for watch in watches { await watch.cancel() }
  }

  /// The wait has no time limit, because a member may have to read its whole history. It fails if no progress can end it.
  private func nextBatch(of watch: Watch, _ range: KeyRange) async throws -> WatchBatch? {
    let check = Task {
      try await Task.sleep(for: timeout)
      await watch.endIfProgressIsIgnored(probing: range)
    }
    defer { check.cancel() }
    var batches = watch.batches.makeAsyncIterator()
    return try await batches.next()
  }
}
