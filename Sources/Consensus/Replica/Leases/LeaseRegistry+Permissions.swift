package import MartletAuth
package import MartletBase
package import MartletLease

extension LeaseRegistry {
  /// Whether all keys of a lease are in `ranges`; true for an unknown lease. It visits one key for each range that has any.
  package func allKeys(
    of lease: LeaseID,
    areIn ranges: KeyRanges,
    progress: Progress = { _ in }
  ) -> Bool {
    checkKeys(of: lease, progress: progress) { key in
      ranges.range(containing: key).map { .accepted(before: $0.end) } ?? .rejected
    }
  }
}
