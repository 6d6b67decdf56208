package import MartletClient
import MartletProto

extension Connection {
  /// How often a watch's progress is requested. etcd does not respond while the watch is behind.
  private static let progressInterval = Duration.milliseconds(100)

  /// Calls `body` with the changes of a range in these revisions, which must not lie in the future.
  func forEachEvent(
    _ range: KeyRange,
    _ revisions: ClosedRange<Int64>,
    includesPrevious: Bool = false,
    _ body: (WatchEvent) async throws -> Void
  ) async throws {
    let watch = try await client.watch(
      range,
      WatchOptions(startRevision: revisions.lowerBound, includesPrevious: includesPrevious)
    )
    let asking = Task {
      while !Task.isCancelled {
        await watch.requestProgress()
        try? await Task.sleep(for: Self.progressInterval)
      }
    }
    defer { asking.cancel() }
    while let batch = try await nextBatch(of: watch, range) {
      for event in batch.events where revisions.contains(event.revision) { try await body(event) }
      if batch.revision >= revisions.upperBound { break }
    }
    await watch.cancel()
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

  /// Calls `body` with the changes to the keys of a prefix from revision `first` until now, the oldest first, as far as
  /// they are not compacted. Returns the oldest revision that the store still has.
  package func forEachChange(
    prefix: [UInt8],
    from first: Int64,
    includesPrevious: Bool = false,
    _ body: (WatchEvent) async throws -> Void
  ) async throws -> Int64 {
    let probe = Etcdserverpb.RangeRequest.prefix(prefix).key
    var request = Etcdserverpb.RangeRequest(key: probe)
    request.countOnly = true
    let last = try await range(request).header?.revision ?? 0
    var next = first
    while true {
      let oldest = try await oldestRevision(reading: probe)
      next = max(next, oldest)
      guard next <= last else { return oldest }
      do {
        try await forEachEvent(
          prefix.isEmpty ? .all : .prefix(prefix),
          next...last,
          includesPrevious: includesPrevious
        ) { event in
          next = event.revision + 1
          try await body(event)
        }
        return oldest
      } catch let error as ClientError where error.code == .compacted {
        // The store was compacted meanwhile, so the list continues with the revisions that are left.
      }
    }
  }
}
