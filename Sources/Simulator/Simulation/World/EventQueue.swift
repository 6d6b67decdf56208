import HeapModule

/// Scheduled events, ordered by time. Events of the same time happen in the order in which they were added.
struct EventQueue {
  typealias Action = () throws -> Void

  private struct Item: Comparable {
    var time: UInt64
    var number: UInt64
    /// A place in `actions`. Without references, items are cheap to move.
    var slot: Int

    static func == (left: Item, right: Item) -> Bool { left.number == right.number }

    static func < (left: Item, right: Item) -> Bool {
      left.time != right.time ? left.time < right.time : left.number < right.number
    }
  }

  /// A function in a generic container would be wrapped in a second one.
  private struct Stored {
    var action: Action?
  }

  private var heap = Heap<Item>()
  private var actions: [Stored] = []
  private var freeSlots: [Int] = []
  private var nextNumber: UInt64 = 0

  mutating func add(at time: UInt64, _ action: @escaping Action) {
    let slot: Int = freeSlots.popLast() ?? actions.count
    if slot == actions.count { actions.append(Stored()) }
    actions[slot].action = action
    heap.insert(Item(time: time, number: nextNumber, slot: slot))
    nextNumber += 1
  }

  /// Removes and returns the next event.
  mutating func take() -> (time: UInt64, action: Action)? {
    guard let next = heap.popMin(), let action = actions[next.slot].action else { return nil }
    actions[next.slot].action = nil
    freeSlots.append(next.slot)
    return (next.time, action)
  }
}
