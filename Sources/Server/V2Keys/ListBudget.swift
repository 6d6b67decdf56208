import Synchronization

/// Bounds the memory of long listings, from when they are read until they are sent. Thread-safe.
final class ListBudget: Sendable {
  /// Counts only names and values. The response that is built from them takes several times as
  /// much.
  private let bytesMax: Int
  /// How many further copies of the names and values are made before a listing is sent.
  private static let copyCount: Int = 3
  /// The free memory that listings leave.
  private static let reserveBytes: Int = 12 << 20
  /// Listings of this size together are admitted however little memory is free.
  private static let bytesMin: Int = 512 << 10

  private let held = Atomic<Int>(0)

  init(bytesMax: Int) {
    self.bytesMax = bytesMax
  }

  /// One listing's share of the budget, which is returned when the object is released.
  final class Share: Sendable {
    private let budget: ListBudget
    private let bytes = Atomic<Int>(0)

    init(of budget: ListBudget) {
      self.budget = budget
    }

    /// Returns false, without effect, when the budget or the member's free memory is exhausted.
    func take(_ count: Int, freeBytes: Int) -> Bool {
      let fitting: Int = (freeBytes - ListBudget.reserveBytes) / ListBudget.copyCount
      let limit: Int = min(budget.bytesMax, max(fitting, ListBudget.bytesMin))
      guard budget.held.add(count, ordering: .relaxed).newValue <= limit else {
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
