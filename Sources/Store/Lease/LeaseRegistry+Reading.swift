package import MartletBase
package import MartletMVCC

/// The result of a renewal.
package enum LeaseRenewal: Equatable, Sendable {
  /// The lease lasts for this many seconds from now.
  case renewed(seconds: Int64)
  /// There is no such lease, or it is being revoked.
  case unknown
  /// The log has, or may soon have, a checkpoint with less time than a renewal would promise. Try again
  /// once a checkpoint with 0 is applied.
  case needsCheckpoint
  /// This member does not lead, or has not taken over the leases yet.
  case notPrimary
}

/// The times and the number of keys of a lease, as clients see them.
package struct LeaseTimes: Equatable, Sendable {
  package var grantedSeconds: Int64
  /// Whole seconds left.
  package var remainingSeconds: Int64
  package var keyCount: Int

  package init(grantedSeconds: Int64, remainingSeconds: Int64, keyCount: Int) {
    self.grantedSeconds = grantedSeconds
    self.remainingSeconds = remainingSeconds
    self.keyCount = keyCount
  }
}

/// The result of `LeaseRegistry.checkKeys` for one key.
package enum KeyVerdict: Sendable {
  case rejected
  /// So are all greater keys before this one, which must be greater itself. With nil, all greater keys are.
  case accepted(before: [UInt8]?)
}

// These functions may be called on any thread.
extension LeaseRegistry {
  /// The number of leases that these users have together.
  package func count(ownedBy users: UserGroup) -> Int {
    withState { $0.countByOwner.sum(of: users) }
  }

  /// About how much memory the leases and their keys take.
  package var memoryBytes: Int { withState { $0.memoryBytes } }

  /// The memory that the existing leases and their keys need, and `memoryBytes`. A lease counts thrice the size of its record: it is
  /// also in a hash table and a heap, and a table that grows is copied. A key also counts what its revocation needs beyond a deletion.
  package var memory: (used: Int, reserved: Int) {
    withState { state in
      let revocationBytes: Int = 12 * state.keys.count
      let keyBytes: Int = state.keys.memoryBytes - state.keys.spareBytes + revocationBytes
      return (3 * state.count * MemoryLayout<LeaseRecord>.stride + keyBytes, state.memoryBytes)
    }
  }

  /// Renews a lease, so that it has its granted time to live from `now` on.
  package func renew(_ lease: LeaseID, now: UInt64) -> LeaseRenewal {
    withState { state in
      guard state.isPrimary else { return .notPrimary }
      guard let slot = state.slot(of: lease) else { return .unknown }
      let record = state[slot]
      if record.flags.contains(.isExpiring) { return .unknown }
      if record.stored.remainingSeconds != 0 || record.flags.contains(.isBeingCheckpointed) {
        return .needsCheckpoint
      }
      let seconds = record.stored.grantedSeconds
      // A new leader may have given the lease more time than this.
      state[slot].expiry = max(record.expiry, LeaseState.expiry(seconds: seconds, from: now))
      state.statistics.renewed += 1
      return .renewed(seconds: seconds)
    }
  }

  /// The times of a lease; nil when there is none or it is being revoked.
  package func times(of lease: LeaseID, now: UInt64) -> LeaseTimes? {
    withState { state in
      guard let slot = state.slot(of: lease), !state[slot].flags.contains(.isExpiring) else {
        return nil
      }
      let record = state[slot]
      let granted = record.stored.grantedSeconds
      let left = record.expiry > now ? (record.expiry - now) / LeaseState.nanosecondsPerSecond : 0
      return LeaseTimes(
        grantedSeconds: granted,
        // A new leader gives leases more time than was granted, which clients are not promised.
        remainingSeconds: state.isPrimary
          ? min(Int64(clamping: left), granted) : record.knownSeconds,
        keyCount: Int(record.keyCount)
      )
    }
  }

  /// The replicated part of a lease; nil when there is none.
  package func stored(_ lease: LeaseID) -> StoredLease? {
    withState { state in state.slot(of: lease).map { state[$0].stored } }
  }

  /// Copies of the keys attached to a lease, in ascending order; none for an unknown lease.
  package func keys(of lease: LeaseID) -> [[UInt8]] {
    var keys: [[UInt8]] = []
    _ = allKeysSatisfy(of: lease) { key in
      keys.append(Array(key))
      return true
    }
    return keys
  }

  /// Whether `body` accepts all keys of a lease, which it gets in ascending order; true for an unknown lease. `body` runs
  /// under the registry's lock.
  package func allKeysSatisfy(of lease: LeaseID, _ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
    withState { state in
      guard let slot = state.slot(of: lease) else { return true }
      return state.keys.allSatisfy(state[slot], body)
    }
  }

  /// Like `allKeysSatisfy`, but skips the keys that an earlier verdict has accepted. `progress` is notified after a long check.
  package func checkKeys(
    of lease: LeaseID,
    progress: Progress = { _ in },
    _ judge: (UnsafeRawBufferPointer) -> KeyVerdict
  ) -> Bool {
    var visitedCount: Int = 0
    let isAccepted: Bool = withState { state in
      guard let slot = state.slot(of: lease) else { return true }
      return state.keys.check(state[slot]) { key in
        visitedCount += 1
        return judge(key)
      }
    }
    if visitedCount >= Self.stepKeysMax { progress(visitedCount) }
    return isAccepted
  }

  /// The lease to which a key is attached, or `.none`.
  package func lease(of key: UnsafeRawBufferPointer) -> LeaseID {
    withState { state in
      state.keys.lease(of: key).map { state[$0].stored.id } ?? .none
    }
  }

  /// All leases: at the leader in order of their expiry, elsewhere of their ID.
  package func all() -> [LeaseID] {
    var found: [(expiry: UInt64, id: LeaseID)] = withState { state in
      state.slots.lazy
        .filter { $0.flags.contains(.isGranted) }
        .map { (state.isPrimary ? $0.expiry : 0, $0.stored.id) }
    }
    found.sort { $0.expiry != $1.expiry ? $0.expiry < $1.expiry : $0.id < $1.id }
    return found.map(\.id)
  }

  package var count: Int { withState { $0.count } }

  package var statistics: LeaseStatistics { withState { $0.statistics } }
}
