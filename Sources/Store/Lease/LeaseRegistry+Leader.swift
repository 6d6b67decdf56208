package import MartletBase
import MartletInjection
import MartletMVCC

// The leader's operations. To be called in the replica's turns.
extension LeaseRegistry {
  /// Makes leases expire by this member's clock. To be called once it leads and has applied all
  /// that was committed before.
  ///
  /// The renewals that an earlier leader granted are not known here. So each lease restarts with
  /// the remaining time that the log has for it, and `extensionNanoseconds` more: the old leader
  /// may have continued to renew until it noticed that it had lost its leadership.
  package func promote(now: UInt64, extensionNanoseconds: UInt64) {
    withState { state in
      for slot in state.slots.indices where state.slots[slot].flags.contains(.isGranted) {
        state.slots[slot].flags.subtract([.isExpiring, .isBeingCheckpointed])
        state.slots[slot].expiry = LeaseState.expiry(
          seconds: state.slots[slot].knownSeconds,
          from: now + extensionNanoseconds
        )
      }
      state.heap.fill(&state.slots)
      state.isPrimary = true
      state.holdUntil = now
      state.nextCheckpointSlot = 0
    }
  }

  /// To be called when this member has lost its leadership. The leases that it handed out to be revoked
  /// may or may not be revoked.
  package func demote() {
    withState { state in
      guard state.isPrimary else { return }
      state.isPrimary = false
      state.heap.removeAll()
      for slot in state.slots.indices {
        state.slots[slot].heapPosition = LeaseRecord.none
        state.slots[slot].flags.subtract([.isExpiring, .isBeingCheckpointed])
      }
    }
  }

  package var isPrimary: Bool { withState { $0.isPrimary } }

  /// Lets no lease expire before `time`. For a leader that was paused or could not confirm renewals,
  /// since it must first handle those that clients have sent.
  package func hold(until time: UInt64) {
    withState { $0.holdUntil = max($0.holdUntil, time) }
  }

  /// Whether `takeExpired` has something to do.
  package func hasDue(now: UInt64) -> Bool {
    withState { state in
      guard state.isPrimary, now >= state.holdUntil, let first = state.heap.first else {
        return false
      }
      return first.time <= now
    }
  }

  /// The most renewed leases whose place in the heap is corrected in one call of `takeExpired`.
  static let movesMax = 10_000

  /// Hands out expired leases to be revoked, in order of their expiry: at most `leasesMax`, and none
  /// after the number of their keys has reached `keysMax`. From now on they cannot be renewed.
  package func takeExpired(now: UInt64, leasesMax: Int, keysMax: Int) -> [LeaseID] {
    withState { state in
      var expired: [LeaseID] = []
      guard state.isPrimary, now >= state.holdUntil else { return [] }
      var keys = 0
      var moves = 0
      while let first = state.heap.first, first.time <= now, expired.count < leasesMax,
        keys < keysMax, moves < Self.movesMax
      {
        if state[first.slot].expiry > first.time, !InjectedBug.leaseEarly.isOn {
          state.heap.updateFirst(&state.slots)
          moves += 1
          continue
        }
        state.heap.remove(first.slot, &state.slots)
        state[first.slot].flags.insert(.isExpiring)
        expired.append(state[first.slot].stored.id)
        keys += Int(state[first.slot].keyCount)
      }
      return expired
    }
  }

  /// Requeues the leases from `takeExpired` whose revocation was not proposed.
  package func requeue(_ expired: [LeaseID]) {
    withState { state in
      for lease in expired {
        guard let slot = state.slot(of: lease),
          state[slot].flags.remove(.isExpiring) != nil
        else { continue }
        state.heap.insert(slot, &state.slots)
      }
    }
  }

  /// How many seconds of a lease must have passed since the last checkpoint, and how many must be left,
  /// for the next one to be worth a log entry.
  package static let checkpointSeconds: Int64 = 300

  /// Examines the next `slotCount` slots, and hands out the remaining time of long leases that were
  /// not renewed for a while. To be called often enough to examine all slots within
  /// `checkpointSeconds`. With `isLast`, for a member that is about to stop, hands out the
  /// remaining time of all leases for which the log has more.
  package func takeCheckpoints(
    now: UInt64,
    slotCount: Int,
    isLast: Bool = false
  ) -> [(lease: LeaseID, remainingSeconds: Int64)] {
    withState { state in
      var checkpoints: [(lease: LeaseID, remainingSeconds: Int64)] = []
      guard state.isPrimary else { return [] }
      for _ in 0..<min(slotCount, state.slots.count) {
        if state.nextCheckpointSlot >= state.slots.count { state.nextCheckpointSlot = 0 }
        let slot = UInt32(state.nextCheckpointSlot)
        state.nextCheckpointSlot += 1
        let record = state[slot]
        guard record.flags.contains(.isGranted),
          record.flags.isDisjoint(with: [.isExpiring, .isBeingCheckpointed]), record.expiry > now
        else { continue }
        // Rounded up: a lease may end late, not early.
        let left = Int64(
          clamping: (record.expiry - now - 1) / LeaseState.nanosecondsPerSecond + 1
        )
        let isDue =
          isLast
          ? record.knownSeconds > left
          : left > Self.checkpointSeconds
            && record.knownSeconds - left >= Self.checkpointSeconds
        guard isDue else { continue }
        state[slot].flags.insert(.isBeingCheckpointed)
        checkpoints.append((record.stored.id, left))
      }
      return checkpoints
    }
  }

  /// Requeues checkpoints that were not proposed.
  package func requeue(checkpoints: [(lease: LeaseID, remainingSeconds: Int64)]) {
    withState { state in
      for (lease, _) in checkpoints {
        if let slot = state.slot(of: lease) { state[slot].flags.remove(.isBeingCheckpointed) }
      }
    }
  }

  /// The number of slots at which `takeCheckpoints` has to look.
  package var slotCount: Int { withState { $0.slots.count } }
}
