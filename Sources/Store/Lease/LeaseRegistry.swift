package import MartletBase
import MartletInjection
package import MartletMVCC
import Synchronization

/// The leases of a cluster and the keys that are attached to them.
///
/// The log decides which leases there are: the apply thread grants, revokes and checkpoints them, and
/// the store attaches keys. The leader decides by its own clock when a lease has expired: its replica
/// thread takes expired leases from here and proposes their revocation. Event loops renew and read at
/// any time. The registry has no clock; times are nanoseconds of the caller's clock, which never goes
/// back.
package final class LeaseRegistry: LeaseTable, @unchecked Sendable {
  // Safe to share: `state` is used only with `lock` held.
  private let lock = Mutex<Void>(())
  private var state = LeaseState()

  /// The longest time to live that is granted, in seconds.
  package static let secondsMax: Int64 = 9_000_000_000

  /// Is notified of the work on a number of keys, while the registry's lock is not held.
  package typealias Progress = (_ steps: Int) -> Void

  /// The apply thread detaches at most this many keys under one hold of the lock.
  static let stepKeysMax = 256

  package init() {}

  /// Runs `body` with the lock held.
  @inline(__always)
  func withState<Result: Sendable, Failure: Error>(
    _ body: (inout LeaseState) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try lock.withLock { _ throws(Failure) in try body(&state) }
  }
}

// Changes that log entries make. To be called on the apply thread.
extension LeaseRegistry {
  /// Grants a lease of `seconds`, or of 1 if that is more. `index` is the log entry that grants it.
  package func grant(
    _ lease: LeaseID,
    seconds: Int64,
    to owner: UserKey = .none,
    at index: LogIndex,
    now: UInt64
  ) throws(LeaseError) -> StoredLease {
    guard lease != .none else { throw .notFound }
    guard seconds <= Self.secondsMax else { throw .timeToLiveTooLarge }
    return try withState { state throws(LeaseError) in
      guard state.slot(of: lease) == nil else { throw .exists }
      let stored = StoredLease(
        id: lease,
        grantedSeconds: max(seconds, 1),
        grantedAt: index,
        owner: owner
      )
      let slot = state.add(stored)
      state.noteChange(slot)
      state.statistics.noteGrant(seconds: stored.grantedSeconds)
      if state.isPrimary {
        state[slot].expiry = LeaseState.expiry(seconds: stored.grantedSeconds, from: now)
        state.heap.insert(slot, &state.slots)
      }
      return stored
    }
  }

  /// Ends a lease and returns the keys that go with it, or nil when it is unknown.
  package func revoke(_ lease: LeaseID, progress: Progress = { _ in }) -> LeaseKeys? {
    let ended: UInt32? = withState { state in
      guard let slot = state.slot(of: lease) else { return nil }
      state.statistics.revoked += 1
      state.remove(slot)
      return slot
    }
    return ended.map { detachKeys(from: $0, progress) }
  }

  /// Ends a lease that the leader found expired when it had applied `index`, and returns the lease's
  /// keys. Nil when that lease has ended since, even if another one has its ID.
  package func expire(
    _ lease: LeaseID,
    asOf index: LogIndex,
    progress: Progress = { _ in }
  ) -> LeaseKeys? {
    let ended: UInt32? = withState { state in
      guard let slot = state.slot(of: lease), state[slot].stored.isGranted(asOf: index) else {
        return nil
      }
      state.statistics.revoked += 1
      state.statistics.expired += 1
      state.remove(slot)
      return slot
    }
    return ended.map { detachKeys(from: $0, progress) }
  }

  private func detachKeys(from slot: UInt32, _ progress: Progress) -> LeaseKeys {
    var remainingCount: Int = withState { Int($0[slot].keyCount) }
    let keys = LeaseKeys(capacity: remainingCount)
    while remainingCount > 0 {
      let count: Int = min(remainingCount, Self.stepKeysMax)
      withState { $0.keys.detach(from: slot, countMax: count, into: keys, &$0.slots) }
      remainingCount -= count
      progress(count)
    }
    withState { $0.shrinkIfSparse() }
    return keys
  }

  /// Notes how many seconds of a lease are left; 0 for as many as were granted. Without effect when
  /// the lease was granted after the entry `index`.
  package func checkpoint(
    _ lease: LeaseID,
    remainingSeconds: Int64,
    asOf index: LogIndex = LogIndex(.max)
  ) {
    withState { state in
      guard let slot = state.slot(of: lease), state[slot].stored.isGranted(asOf: index) else {
        return
      }
      let granted = state[slot].stored.grantedSeconds
      let remaining = remainingSeconds < granted ? max(remainingSeconds, 0) : 0
      // A renewal's checkpoint, which has 0, may be applied while one from `takeCheckpoints` is still in
      // flight. Renewals must wait for that one too, or it would shorten the time that they promise.
      if remainingSeconds > 0 || InjectedBug.checkpointsConfused.isOn {
        state[slot].flags.remove(.isBeingCheckpointed)
      }
      guard state[slot].stored.remainingSeconds != remaining else { return }
      state[slot].stored.remainingSeconds = remaining
      state.noteChange(slot)
    }
  }

  // MARK: LeaseTable

  package func exists(_ lease: LeaseID) -> Bool {
    withState { $0.slot(of: lease) != nil }
  }

  package func attach(_ key: UnsafeRawBufferPointer, to lease: LeaseID) {
    withState { state in
      guard let slot = state.slot(of: lease) else { return }
      state.keys.attach(key, to: slot, &state.slots[Int(slot)])
    }
  }

  package func detach(_ key: UnsafeRawBufferPointer) {
    withState { state in
      guard state.keys.count > 0 else { return }
      state.keys.detach(key, &state.slots)
    }
  }

  package func lease(of key: UnsafeRawBufferPointer) -> LeaseID? {
    withState { state in state.keys.lease(of: key).map { state[$0].stored.id } }
  }
}

// The durable form of the leases. To be called on the apply thread.
extension LeaseRegistry {
  /// How many leases changed since the last `takeChanges`, or a few more.
  package var changedCount: Int { withState { $0.changed.count } }

  /// Calls `visit` for each lease that changed since the last call, named by the entry that granted
  /// it: with what to store, or nil when it ended.
  package func takeChanges(_ visit: (_ grantedAt: LogIndex, _ stored: StoredLease?) -> Void) {
    withState { state in
      for changed in state.changed {
        guard let slot = state.slot(of: changed.lease),
          state[slot].stored.grantedAt == changed.grantedAt
        else {
          visit(changed.grantedAt, nil)
          continue
        }
        state[slot].flags.remove(.isChanged)
        visit(changed.grantedAt, state[slot].stored)
      }
      state.changed = []
    }
  }

  /// Takes over the leases and attached keys of a registry that was restored from a snapshot, and that
  /// must not be used afterwards. Only while this member does not lead.
  package func adopt(_ other: LeaseRegistry) {
    var new = LeaseState()
    other.withState { swap(&$0, &new) }
    withState { state in
      new.statistics = state.statistics
      swap(&state, &new)
    }
  }

  /// Adds a lease as it was stored, before the store attaches its keys. Returns false when its values
  /// are not valid or its ID is in use.
  package func restore(_ stored: StoredLease) -> Bool {
    withState { state in
      guard stored.id != .none, state.slot(of: stored.id) == nil,
        (1...Self.secondsMax).contains(stored.grantedSeconds),
        (0...stored.grantedSeconds).contains(stored.remainingSeconds)
      else { return false }
      _ = state.add(stored)
      return true
    }
  }
}
