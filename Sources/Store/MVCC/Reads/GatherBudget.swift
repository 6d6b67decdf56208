import Synchronization

/// Bounds the memory that all ranges which are sorted or filtered hold together, from their gathering until their last pair is sent.
///
/// A small range does not count, and a range that is alone is never refused: it takes less than the index does for its keys.
package final class GatherBudget: Sendable {
  /// The share of one range, which ends with the object. One thread at a time may use it.
  final class Hold {
    private let budget: GatherBudget
    private var bytes: Int = 0

    init(in budget: GatherBudget) {
      self.budget = budget
    }

    deinit {
      budget.heldBytes.subtract(bytes, ordering: .relaxed)
    }

    /// Throws `.overloaded` if that exceeds the budget.
    func grow(to wanted: Int) throws(StoreError) {
      guard wanted > max(bytes, budget.uncountedBytesMax) else { return }
      let total: Int = budget.heldBytes.add(wanted - bytes, ordering: .relaxed).newValue
      bytes = wanted
      if total > budget.bytesMax, total > bytes { throw .overloaded }
    }
  }

  private let bytesMax: Int
  private let uncountedBytesMax: Int
  private let heldBytes = Atomic<Int>(0)

  /// A range that is not counted takes no more than the pieces of its response do.
  package init(bytesMax: Int, uncountedBytesMax: Int = 512 << 10) {
    self.bytesMax = bytesMax
    self.uncountedBytesMax = uncountedBytesMax
  }
}
