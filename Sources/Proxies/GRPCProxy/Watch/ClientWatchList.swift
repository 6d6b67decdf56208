/// Clients' watches in the order in which they were added, of which any can be removed in amortized constant time. A watch is in at
/// most one list.
struct ClientWatchList: Sequence {
  /// Nil where a watch was removed. At most half are.
  private var slots: [ClientWatch?] = []
  private(set) var count: Int = 0

  var isEmpty: Bool { count == 0 }

  mutating func append(_ watcher: ClientWatch) {
    watcher.slot = slots.count
    slots.append(watcher)
    count += 1
  }

  /// Does nothing if the watch is not in this list.
  mutating func remove(_ watcher: ClientWatch) {
    guard watcher.slot < slots.count, slots[watcher.slot] === watcher else { return }
    slots[watcher.slot] = nil
    count -= 1
    guard slots.count > 2 * count else { return }
    for kept in takeAll() { append(kept) }
  }

  /// Removes all watches and returns them.
  mutating func takeAll() -> [ClientWatch] {
    defer { self = ClientWatchList() }
    return Array(self)
  }

  /// Later changes of the list do not affect the iterator.
  func makeIterator() -> some IteratorProtocol<ClientWatch> {
    slots.lazy.compactMap { $0 }.makeIterator()
  }
}
