import HeapModule

/// Scheduled events, ordered by time. Events of the same time happen in the order in which they were added.
struct EventQueue {
  typealias Action = () throws -> Void

  private struct Item: Comparable {
    var time: UInt64
    var number: UInt64
    var action: Action

    static func == (left: Item, right: Item) -> Bool { left.number == right.number }

    static func < (left: Item, right: Item) -> Bool {
      left.time != right.time ? left.time < right.time : left.number < right.number
    }
  }

  private var heap = Heap<Item>()
  private var nextNumber: UInt64 = 0

  mutating func add(at time: UInt64, _ action: @escaping Action) {
    heap.insert(Item(time: time, number: nextNumber, action: action))
    nextNumber += 1
  }

  /// Removes and returns the next event.
  mutating func take() -> (time: UInt64, action: Action)? {
    heap.popMin().map { ($0.time, $0.action) }
  }
}
