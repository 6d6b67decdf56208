import MartletBase
import MartletObjectStore
package import MartletReplica
package import MartletStorage

/// Replays a backup to one point. It works around unusable objects where others cover them, and otherwise finds the
/// latest point that can be restored.
package final class PointRestore {
  private let source: BackupSource
  private let limit: ReplayLimit
  private let isOneOfSeveral: Bool
  /// The selected history, as it was listed.
  package let catalog: BackupCatalog
  /// The same without the objects that have failed.
  private var usable: BackupCatalog
  private var failures: [ObjectFailure] = []
  /// How far failed replays got, by their base snapshots.
  private var verified: [BackupObject: RestorePoint] = [:]

  /// Each failure of an unavailable target takes all its retries, so the search ends after this many.
  private static let outagesMax = 2

  /// Lists the backup and selects the history. Without a limit, the restore must reach the end of the newest object.
  /// Throws `RestoreFailure` or `AmbiguousHistory`.
  package init(from source: BackupSource, until limit: ReplayLimit?) throws {
    let catalogs = try source.catalogs()
    self.source = source
    catalog = try Self.select(from: catalogs, of: source, for: limit)
    usable = catalog
    isOneOfSeveral = catalogs.count > 1
    self.limit = limit ?? .index(catalog.span?.last.index ?? .zero)
  }

  /// A history that has ended could still be meant by a later time, because an idle cluster uploads nothing.
  private static func select(
    from catalogs: [BackupCatalog],
    of source: BackupSource,
    for limit: ReplayLimit?
  ) throws(AmbiguousHistory) -> BackupCatalog {
    if catalogs.count == 1 { return catalogs[0] }
    let several = "\(source.location) has \(catalogs.count) histories"
    guard let limit else { throw AmbiguousHistory(catalogs, of: source, cause: several) }
    let candidates = catalogs.filter { catalog in
      guard let span = catalog.span, span.first.isAtOrBefore(limit) else { return false }
      return if case .revision(let revision) = limit { revision <= span.last.revision } else {
        true
      }
    }
    if candidates.count == 1 { return candidates[0] }
    let match = candidates.isEmpty ? "is in none" : "could be in \(candidates.count)"
    throw AmbiguousHistory(catalogs, of: source, cause: "\(several), and \(limit) \(match) of them")
  }

  /// The objects that a successful `run` had to do without.
  package var warnings: [String] {
    failures.map { "\($0); other objects were used instead" }
  }

  /// `makeFile` creates an empty store, once for each attempt; the file of the previous attempt is gone by then.
  /// Throws `RestoreFailure`, or a local error.
  package func run(
    makeFile: () throws -> LMDBStorage,
    progress: BackupProgress
  ) throws -> BackupReplay {
    while !isTargetDown, let plan = usable.plan(until: limit) {
      do {
        let replay = try BackupReplay(plan.base, from: source, into: makeFile(), progress: progress)
        defer { verified[plan.base] = replay.verified }
        try replay.apply(plan.segments, until: limit, progress: progress)
        try checkRevision(of: replay, after: plan)
        return replay
      } catch let failure as ObjectFailure {
        exclude(failure)
      }
    }
    throw try explanation(progress)
  }

  private var isTargetDown: Bool { failures.count(where: \.isOutage) >= Self.outagesMax }

  private func exclude(_ failure: ObjectFailure) {
    failures.append(failure)
    usable = usable.removing([failure.object])
  }

  /// The end of the last segment is not compared with the state if the limit lies before it.
  private func checkRevision(of replay: BackupReplay, after plan: RestorePlan) throws {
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
    if failures.contains(where: \.isMissing) {
      let listed = try? BackupCatalog(catalog.history, in: source.store)
      usable = listed?.removing(Set(failures.map(\.object))) ?? usable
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
