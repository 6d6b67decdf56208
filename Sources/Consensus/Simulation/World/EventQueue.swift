/// Scheduled events, ordered by time. Events of the same time happen in the order in which they were added.
struct EventQueue {
  typealias Action = () throws -> Void

  private struct Item {
    var time: UInt64
    var number: UInt64
    var action: Action
  }

  private var heap: [Item] = []
  private var nextNumber: UInt64 = 0

  var isEmpty: Bool { heap.isEmpty }

  private func precedes(_ left: Int, _ right: Int) -> Bool {
    heap[left].time != heap[right].time
      ? heap[left].time < heap[right].time : heap[left].number < heap[right].number
  }

  mutating func add(at time: UInt64, _ action: @escaping Action) {
    heap.append(Item(time: time, number: nextNumber, action: action))
    nextNumber += 1
    var index = heap.count - 1
    while index > 0, precedes(index, (index - 1) / 2) {
      heap.swapAt(index, (index - 1) / 2)
      index = (index - 1) / 2
    }
  }

  /// Removes and returns the next event.
  mutating func take() -> (time: UInt64, action: Action)? {
    guard !heap.isEmpty else { return nil }
    heap.swapAt(0, heap.count - 1)
    let item = heap.removeLast()
    var index = 0
    while true {
      var first = index
      for child in [2 * index + 1, 2 * index + 2]
      where child < heap.count && precedes(child, first) {
        first = child
      }
      if first == index { break }
      heap.swapAt(index, first)
      index = first
    }
    return (item.time, item.action)
  }
}
