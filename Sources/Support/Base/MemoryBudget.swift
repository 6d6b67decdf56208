/// Sizes buffers, queues and caches for the memory that a process may use.
///
/// Their defaults suit `fullBytes` or more. With less memory they all shrink in proportion, so that their ratios stay.
package struct MemoryBudget: Hashable, Sendable {
  /// The budget of this process. The limit is read once, at the first use.
  package static let process = MemoryBudget(limitBytes: MemoryLimit.ofProcess())

  private static let fullBytes = 2 << 30
  /// Below this limit nothing shrinks further, because the queues must hold a request of the usual maximum size.
  private static let smallestBytes = 64 << 20

  /// Each busy thread has its own buffers and its own heap.
  private static let bytesPerProcessor: Int = 512 << 20
  private static let processorsMin: Int = 4

  /// Nil if no limit is known.
  package let limitBytes: Int?

  package init(limitBytes: Int?) {
    self.limitBytes = limitBytes
  }

  /// Whether `scaled` returns less than the defaults.
  package var isReduced: Bool { limitBytes ?? .max < Self.fullBytes }

  /// How many processors this memory can keep busy. Budgets are divided by it, and not by the processors that the machine has, so
  /// that more of those never lower a capacity.
  package var processorsMax: Int {
    max(Self.processorsMin, (limitBytes ?? .max) / Self.bytesPerProcessor)
  }

  /// The size of a buffer that has `bytes` when there is enough memory.
  package func scaled(_ bytes: Int) -> Int {
    guard let limitBytes, isReduced else { return bytes }
    return bytes * (max(limitBytes, Self.smallestBytes) >> 20) / (Self.fullBytes >> 20)
  }

  /// Bounds a size that a user has chosen for a buffer that fills without the user's doing.
  package func capped(_ bytes: Int) -> Int {
    min(bytes, max(limitBytes ?? .max, Self.smallestBytes) / 4)
  }
}
