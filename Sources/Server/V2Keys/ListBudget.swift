import Synchronization

/// Bounds what long lists take of a member's memory, from when they are read until their clients have them. Thread-safe.
final class ListBudget: Sendable {
  /// Of names and values; what is made of them takes some times as much.
  private static let bytesMax = 128 << 20

  private let held = Atomic<Int>(0)

  /// What one list takes, given back when it goes away.
  final class Share: Sendable {
    private let budget: ListBudget
    private let bytes = Atomic<Int>(0)

    init(of budget: ListBudget) {
      self.budget = budget
    }

    /// False, and nothing is taken, when there is no more.
    func take(_ count: Int) -> Bool {
      guard budget.held.add(count, ordering: .relaxed).newValue <= ListBudget.bytesMax else {
        budget.held.subtract(count, ordering: .relaxed)
        return false
      }
      bytes.add(count, ordering: .relaxed)
      return true
    }

    deinit {
      budget.held.subtract(bytes.load(ordering: .relaxed), ordering: .relaxed)
    }
  }
}
