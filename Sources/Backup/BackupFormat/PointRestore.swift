import MartletBase
import MartletObjectStore
package import MartletReplica

/// Replays a backup to one point. It works around unusable objects where others cover them, and otherwise finds the
/// latest point that can be restored.
package final class PointRestore {
  private let source: BackupSource
  private let limit: ReplayLimit
  private let isOneOfSeveral: Bool
  private var listing: PartialListing
  private var failures: [ObjectFailure] = []
  /// How far failed replays got, by their base snapshots.
  private var verified: [BackupObject: RestorePoint] = [:]

  /// Each failure of an unavailable target takes all its retries, so the search ends after this many.
  private static let outagesMax = 2

  /// Selects the history, and lists the objects that the restore needs. Without a limit, the restore must reach the end of the newest object.
  /// Throws `RestoreFailure` or `AmbiguousHistory`.
  package init(from source: BackupSource, until limit: ReplayLimit?) throws {
    let (selected, isOneOfSeveral) = try source.listing {
      try PartialListing.select(from: source, for: limit)
    }
    self.source = source
    self.isOneOfSeveral = isOneOfSeveral
    self.limit = limit ?? .index(selected.catalog.span?.last.index ?? .zero)
    listing = selected
    if let base = catalog.bases(for: self.limit).first {
      try source.listing { try listing.addSegments(after: base, until: self.limit) }
    }
  }

  /// The selected history, as far as it was listed. That includes its base snapshots and its newest object.
  package var catalog: BackupCatalog { listing.catalog }

  /// The catalog without the objects that have failed.
  private var usable: BackupCatalog { catalog.removing(Set(failures.map(\.object))) }

  /// The objects that a successful `run` had to do without, and whether it has ended where the cluster left this target.
  package var warnings: [String] {
    let detours: [String] = failures.map { "\($0); other objects were used instead" }
    guard case .index(let end) = limit, listing.closedAt >= end else { return detours }
    return detours + [
      "the cluster has stopped backing up to this URL, so its later changes are missing"
    ]
  }

  /// `makeFile` creates an empty store, once for each attempt; the file of the previous attempt is gone by then.
  /// Throws `RestoreFailure`, or a local error.
  package func run<Storage: ReplayStorage>(
    makeFile: () throws -> Storage,
    progress: BackupProgress
  ) throws -> BackupReplay<Storage> {
    while let plan = try nextPlan(progress) {
      do {
        let replay = try BackupReplay(plan.base, from: source, into: makeFile(), progress: progress)
        defer { verified[plan.base] = replay.verified }
        try replay.apply(plan.segments, until: limit, progress: progress)
        try checkRevision(of: replay, after: plan)
        if case .time(let time) = limit { try source.check(time, of: replay, in: catalog) }
        return replay
      } catch let failure as ObjectFailure {
        exclude(failure)
      }
    }
    throw try explanation(progress)
  }

  private var isTargetDown: Bool { failures.count(where: \.isOutage) >= Self.outagesMax }

  private func nextPlan(_ progress: BackupProgress) throws -> RestorePlan? {
    for base in usable.bases(for: limit) where !isTargetDown {
      // An older base snapshot cannot bridge a gap that follows a usable one, so only one listing is needed.
      if try listSegments(after: base, progress) { break }
    }
    return isTargetDown ? nil : usable.plan(until: limit)
  }

  /// Lists the segments for a fallback to `base`, and returns false if it has failed. It first reads the beginning of
  /// `base`, because a wrong key fails every base snapshot, and would otherwise cause a listing of the whole history.
  private func listSegments(after base: BackupObject, _ progress: BackupProgress) throws -> Bool {
    guard !listing.hasListed(after: base) else { return true }
    try progress("finding another base snapshot", 0, 1)
    do {
      try ObjectFailure.attributing(to: base) {
        _ = try ObjectDecoder(base, keys: source.keys).readDescription(from: source.store)
        try listing.addSegments(after: base, until: base.end.isAtOrBefore(limit) ? limit : nil)
      }
      return true
    } catch let failure as ObjectFailure {
      exclude(failure)
      return false
    }
  }

  private func exclude(_ failure: ObjectFailure) { failures.append(failure) }

  /// The end of the last segment is not compared with the state if the limit lies before it.
  private func checkRevision(
    of replay: BackupReplay<some ReplayStorage>,
    after plan: RestorePlan
  ) throws {
    guard case .revision(let revision) = limit, replay.position.revision != revision else { return }
    let object = plan.segments.last ?? plan.base
    let reason = "its entries do not lead to revision \(revision)"
    throw ObjectFailure(
      object: object,
      cause: BackupError.damaged(object: object.name, reason: reason)
    )
  }

  private func explanation(_ progress: BackupProgress) throws -> RestoreFailure {
    var failure = RestoreFailure(cause: cause ?? catalog.obstacle(to: limit))
    let knownCount = failures.count
    if failures.contains(where: \.isMissing),
      let fresh = try? PartialListing(catalog.history, in: source.store)
    {
      listing = fresh
    }
    let earlier = usable.bases.filter { $0.end.isAtOrBefore(limit) }
    let later = usable.bases.dropFirst(earlier.count)
    if let latest = try latestPoint(from: earlier, progress) {
      failure.latest = latest
      failure.continuation = later.first { $0.end.index > latest.index }?.end
    } else {
      failure.latest = try latestPoint(from: Array(later), progress)
    }
    if failures.count > knownCount { failure.cause += "; also, \(failures[knownCount])" }
    failure.concernsAccess = failures.contains {
      $0.missingKey != nil || $0.cause is ObjectStoreError
    }
    failure.historyURL = isOneOfSeveral ? source.url(of: catalog) : nil
    return failure
  }

  /// The first failure, and the last one if the fallback has failed for another reason.
  private var cause: String? {
    guard let first = failures.first, let last = failures.last else { return nil }
    let isSame = failures.count == 1 || (last.missingKey != nil && first.missingKey != nil)
    return isSame ? "\(first)" : "\(first); also, \(last)"
  }

  /// The end of the intact chain after the newest intact one of `bases`. It reads the objects unless a replay has.
  private func latestPoint(
    from bases: [BackupObject],
    _ progress: BackupProgress
  ) throws -> RestorePoint? {
    for base in bases.reversed() {
      if !isTargetDown, try !listSegments(after: base, progress) { continue }
      let chain = usable.chain(after: base.end.index)
      if let known = verified[base], isTargetDown || known == (chain.last ?? base).end {
        return known
      }
      guard !isTargetDown else { continue }
      let check = try ChainCheck(base, chain, in: source, progress: progress)
      if let failure = check.failure { exclude(failure) }
      if let end = check.end { return end }
    }
    return nil
  }
}
