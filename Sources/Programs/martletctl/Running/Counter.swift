import Synchronization

/// A counter that several tasks may use.
final class Counter: Sendable {
  private let value = Atomic<Int>(0)

  var count: Int { value.load(ordering: .relaxed) }

  /// Returns the value before the addition.
  @discardableResult
  func add(_ count: Int) -> Int { value.add(count, ordering: .relaxed).oldValue }
}
