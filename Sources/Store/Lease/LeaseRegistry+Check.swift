import MartletBase

extension LeaseRegistry {
  /// Describes a broken invariant; nil if there is none. Only the totals are checked if there are more than
  /// `countMax` leases and keys.
  package func findFault(countMax: Int = .max) -> String? {
    withState { state in
      if state.heap.entries.count > (state.isPrimary ? state.count : 0) {
        return "\(state.heap.entries.count) of \(state.count) leases wait for their expiry"
      }
      guard state.slots.count + state.keys.count <= countMax else { return nil }
      var inHeap = 0
      var keys = 0
      for (slot, record) in state.slots.enumerated() where record.flags.contains(.isGranted) {
        keys += Int(record.keyCount)
        if record.stored.remainingSeconds > record.stored.grantedSeconds {
          return "lease \(record.stored.id) has more time than was granted"
        }
        if !state.isPrimary, !record.flags.isDisjoint(with: [.isExpiring, .isBeingCheckpointed]) {
          return "lease \(record.stored.id) has kept the state of a leader"
        }
        if state.keys.trees.checkedCount(under: record.rootKey) != Int(record.keyCount) {
          return "lease \(record.stored.id) does not have \(record.keyCount) keys in order"
        }
        let isWanted = state.isPrimary && !record.flags.contains(.isExpiring)
        guard record.heapPosition != LeaseRecord.none else {
          if isWanted { return "lease \(record.stored.id) is not in the heap" }
          continue
        }
        inHeap += 1
        let position = Int(record.heapPosition)
        guard isWanted, position < state.heap.entries.count,
          state.heap.entries[position].slot == slot,
          state.heap.entries[position].time <= record.expiry
        else { return "lease \(record.stored.id) is at the wrong place in the heap" }
        if position > 0,
          state.heap.entries[(position - 1) / 2].time > state.heap.entries[position].time
        {
          return "the heap is out of order at \(position)"
        }
      }
      if inHeap != state.heap.entries.count { return "\(inHeap) leases in the heap, not all known" }
      if keys != state.keys.count {
        return "\(keys) keys on leases, \(state.keys.count) in the table"
      }
      return nil
    }
  }
}
