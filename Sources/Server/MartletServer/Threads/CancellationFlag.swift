import Synchronization

/// Tells another thread that its work is not wanted any more. Thread-safe.
final class CancellationFlag: Sendable {
  private let flag = Atomic<Bool>(false)

  func set() { flag.store(true, ordering: .relaxed) }
  var isSet: Bool { flag.load(ordering: .relaxed) }
}
