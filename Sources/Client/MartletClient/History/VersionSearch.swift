package import MartletProto

/// Chooses the revisions at which to read a key, so that its latest versions are found in few round trips. It has no I/O.
///
/// A read just before a known version finds the previous one, so one chain of reads takes a round trip for each version.
/// A read at a guessed revision starts a further chain, and all chains advance together.
package struct VersionSearch<Kept: Sendable>: Sendable {
  /// The result of a read.
  package enum Reading: Sendable {
    case found(Version)
    case absent
    case compacted
  }

  package struct Version: Sendable {
    let number: Int64
    let createRevision: Int64
    let modRevision: Int64
    /// The part of the pair that the caller needs.
    let kept: Kept
    /// The latest revision at which the key is known to have this version.
    fileprivate var lastRevision: Int64

    package init(_ pair: Mvccpb.KeyValue, keeping kept: Kept) {
      number = pair.version
      createRevision = pair.createRevision
      modRevision = pair.modRevision
      self.kept = kept
      lastRevision = pair.modRevision
    }
  }

  /// The versions that are read one by one first. They end most short histories, and show how often the key changes.
  private static var singleReadCount: Int { 3 }
  /// A shorter chain is not divided.
  private static var dividedCountMin: Int64 { 6 }

  private let limit: Int
  private let newest: Version
  /// The newest first. It may have gaps, and versions beyond the limit.
  private var versions: [Version]
  /// Reads at or before this revision find nothing, for the reason `floorEnd`.
  private var floor: Int64
  private var floorEnd: KeyChanges.End = .creation
  /// A guess may be wasted, and counts towards the user's rate limit.
  private var guessesLeft: Int

  package init(from newest: Version, limit: Int) {
    self.limit = limit
    self.newest = newest
    versions = [newest]
    floor = max(0, newest.createRevision - 1)
    guessesLeft = limit / 3
  }

  /// The revisions to read next; empty when the search is complete.
  package mutating func nextRevisions() -> [Int64] {
    var revisions: [Int64] = []
    for (position, version) in versions.enumerated() {
      let wantedCount: Int64 = Int64(limit) - (newest.number - version.number + 1)
      guard wantedCount > 0, !isOldest(version) else { break }
      let older: Version? = versions.dropFirst(position + 1).first
      if let older, follows(version, older) { continue }
      let top: Int64 = version.modRevision - 1
      revisions.append(top)
      let missingCount: Int64 = min(wantedCount, version.number - (older?.number ?? 0) - 1)
      guard versions.count >= Self.singleReadCount, guessesLeft > 0,
        missingCount >= Self.dividedCountMin
      else { continue }
      let bottom: Int64 = max(floor, older?.lastRevision ?? 0)
      let distance: Int64 = min(
        (top - bottom) / 2,
        revisionsPerVersion(to: version) * missingCount / 2
      )
      guard distance > 0 else { continue }
      revisions.append(top - distance)
      guessesLeft -= 1
    }
    return revisions
  }

  package mutating func add(_ reading: Reading, at revision: Int64) {
    switch reading {
    case .found(var version):
      let position: Int =
        versions.firstIndex { $0.modRevision <= version.modRevision } ?? versions.endIndex
      if position < versions.endIndex, versions[position].modRevision == version.modRevision {
        versions[position].lastRevision = max(versions[position].lastRevision, revision)
      } else {
        version.lastRevision = revision
        versions.insert(version, at: position)
      }
    case .absent where revision > floor:
      floor = revision
      floorEnd = .creation
    case .compacted where revision > floor:
      floor = revision
      floorEnd = .compaction
    case .absent, .compacted: break
    }
  }

  /// The latest versions without a gap, the newest first.
  package var result: (versions: [Kept], end: KeyChanges.End) {
    var count: Int = 1
    while count < min(limit, versions.count), follows(versions[count - 1], versions[count]) {
      count += 1
    }
    let last: Version = versions[count - 1]
    let end: KeyChanges.End =
      last.number <= 1 ? .creation : count < limit && isOldest(last) ? floorEnd : .limit
    return (versions.prefix(count).map(\.kept), end)
  }

  private func isOldest(_ version: Version) -> Bool {
    version.number <= 1 || version.modRevision - 1 <= floor
  }

  private func follows(_ version: Version, _ older: Version) -> Bool {
    version.number == older.number + 1 || version.modRevision == older.lastRevision + 1
  }

  /// The mean distance of the versions from the newest down to this one. It is bounded, so that it can be multiplied.
  private func revisionsPerVersion(to version: Version) -> Int64 {
    let other: Version = version.number < newest.number ? version : versions[versions.count - 1]
    let distance: Int64 =
      (newest.modRevision - other.modRevision) / max(1, newest.number - other.number)
    return min(distance, Int64(Int32.max))
  }
}
