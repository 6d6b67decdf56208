import Synchronization

/// Retains the owner of the keys to which runs of tombstones refer, until an install replaces that owner.
///
/// The owner is the whole key index. A read can hold old memtables for a long time, and the memory may not suffice for two indexes,
/// so the runs do not retain it themselves.
package final class KeyLoan: @unchecked Sendable {
  // Safe to share: `lock` guards `owner`.
  private let lock = Mutex<Void>(())
  private var owner: AnyObject?

  package init(from owner: AnyObject) {
    self.owner = owner
  }

  /// Releases the owner. Call it within `TieredStorage.install`, after which no flush needs the keys.
  package func end() {
    lock.withLock { _ in owner = nil }
  }

  /// Runs `body` while the keys are in place. Returns false without running it once the loan has ended.
  func withKeys(_ body: () -> Void) -> Bool {
    lock.withLock { _ in
      guard owner != nil else { return false }
      body()
      return true
    }
  }
}
