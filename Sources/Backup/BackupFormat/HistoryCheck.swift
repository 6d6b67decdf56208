import MartletBase
import MartletObjectStore
import MartletReplica
package import MartletStorage

/// Verifies a whole history. It reads every object, replays every window, and compares each base snapshot with the
/// state that the log before it leads to.
package final class HistoryCheck {
  private let catalog: BackupCatalog
  private let source: BackupSource
  /// The objects that were read, with or without success.
  private var visited: Set<BackupObject> = []
  private var failures: [ObjectFailure] = []
  /// The latest point that was replayed and verified.
  package private(set) var latest: RestorePoint?

  /// Each failure of an unavailable target takes all its retries, so the check ends after this many.
  private static let outagesMax = 3

  /// `makeFile` creates an empty store under a new name; two exist at a time. Throws only local errors, cancellations,
  /// and the error of a target that has become unavailable.
  package init(
    _ catalog: BackupCatalog,
    in source: BackupSource,
    makeFile: () throws -> LMDBStorage,
    progress: BackupProgress
  ) throws {
    self.catalog = catalog
    self.source = source
    try replayWindows(makeFile, progress)
    try readUnvisited(progress)
    if failures.contains(where: \.isMissing) { try forgivePruning() }
  }

  /// One line for each problem. Objects that need the same missing key count as one.
  package var problems: [String] {
    var lines = catalog.bases.isEmpty ? ["\(catalog.history) has no base snapshot"] : []
    lines += catalog.gaps.map { "the backup has a gap: \($0)" }
    var counts = Dictionary(failures.compactMap(\.missingKey).map { ($0, 1) }, uniquingKeysWith: +)
    for failure in failures {
      guard let key = failure.missingKey else {
        lines.append("\(failure)")
        continue
      }
      guard let count = counts.removeValue(forKey: key) else { continue }
      lines.append("\(failure)" + (count > 1 ? "; \(count) objects need this key" : ""))
    }
    return lines
  }

  /// The error for a history with problems.
  package func failure(_ cause: String, namesHistory: Bool) -> RestoreFailure {
    RestoreFailure(
      cause: cause,
      latest: latest,
      historyURL: namesHistory ? source.url(of: catalog) : nil
    )
  }

  private func replayWindows(
    _ makeFile: () throws -> LMDBStorage,
    _ progress: BackupProgress
  ) throws {
    var current: BackupReplay<LMDBStorage>?
    for (place, base) in catalog.bases.enumerated() {
      visited.insert(base)
      try recordingFailure {
        let loaded = try BackupReplay(base, from: source, into: makeFile(), progress: progress)
        defer { current = loaded }
        if let current { try compare(loaded, with: current) }
      }
      guard let replay = current else { continue }
      let next = place + 1 < catalog.bases.count ? catalog.bases[place + 1].end : catalog.span?.last
      let limit = ReplayLimit.index((next ?? base.end).index)
      let segments = catalog.chain(after: RestorePoint(replay.position), until: limit)
      let isIntact = try recordingFailure {
        try replay.apply(segments, until: limit, progress: progress)
      }
      visited.formUnion(replay.intactSegments)
      latest = replay.verified
      if !isIntact { current = nil }
    }
  }

  private func compare(
    _ loaded: BackupReplay<LMDBStorage>,
    with replayed: BackupReplay<LMDBStorage>
  ) throws {
    let found = loaded.position
    let expected = replayed.position
    guard found.index == expected.index else { return }
    guard try found != expected || loaded.contentHash() != replayed.contentHash() else { return }
    let difference = found == expected ? "other keys or values" : found.difference(from: expected)
    let reason = "it differs from the state that the log before it leads to (\(difference))"
    throw ObjectFailure(
      object: loaded.base,
      cause: BackupError.damaged(object: loaded.base.name, reason: reason)
    )
  }

  /// Reads the segments that no replay has used: duplicates, and those after a gap or a failure.
  private func readUnvisited(_ progress: BackupProgress) throws {
    let rest = catalog.segments.filter { !visited.contains($0) }
    let phase = "reading the other segments"
    let totalBytes = rest.storedBytes
    let prefetcher = try ObjectPrefetcher(
      rest,
      from: source.store,
      keys: source.keys,
      memory: source.memory
    )
    for segment in rest {
      try recordingFailure {
        _ = try prefetcher.skip(segment) { try progress(phase, prefetcher.storedBytes, totalBytes) }
      }
    }
    try progress(phase, totalBytes, totalBytes)
  }

  /// Objects that have left the retention window during the check are no problem.
  private func forgivePruning() throws {
    guard let first = try BackupCatalog(catalog.history, in: source.store).bases.first?.end.index
    else { return }
    failures.removeAll { $0.isMissing && $0.object.start < first && $0.object.end.index <= first }
  }

  /// Returns whether `body` has succeeded.
  @discardableResult
  private func recordingFailure(_ body: () throws -> Void) throws -> Bool {
    do {
      try body()
      return true
    } catch let failure as ObjectFailure {
      visited.insert(failure.object)
      // The replays before and after a base snapshot may both read the segment around it.
      if failures.last?.object != failure.object { failures.append(failure) }
      guard !failure.isOutage || failures.count(where: \.isOutage) < Self.outagesMax else {
        throw self.failure("\(failure)", namesHistory: false)
      }
      return false
    }
  }
}
