/// Work on many items, on some of them at the same time.
package enum Concurrency {
  /// The results in the order of the items.
  package static func map<Item: Sendable, Result: Sendable>(
    _ items: [Item],
    atOnce: Int = 32,
    _ work: @escaping @Sendable (Item) async throws -> Result
  ) async throws -> [Result] {
    try await withThrowingTaskGroup(of: (Int, Result).self) { group in
      var results = [Result?](repeating: nil, count: items.count)
      for (index, item) in items.enumerated() {
        if index >= atOnce, let (done, result) = try await group.next() { results[done] = result }
        group.addTask { (index, try await work(item)) }
      }
      for try await (done, result) in group { results[done] = result }
      return results.compactMap { $0 }
    }
  }
}
