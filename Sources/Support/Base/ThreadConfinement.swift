import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Asserts that an object is used by one thread only. The first thread that checks becomes the owner. A release build
/// checks only if `MARTLET_ASSERTIONS` is set, as it is in the tests.
package struct ThreadConfinement: ~Copyable, Sendable {
  #if DEBUG
  private static let isEnabled: Bool = true
  #else
  private static let isEnabled: Bool = getenv("MARTLET_ASSERTIONS") != nil
  #endif

  private let isChecked: Bool = Self.isEnabled
  /// The owning thread; 0 while there is none.
  private let owner = Atomic<UInt>(0)

  package init() {}

  @inline(__always)
  package func assertOwner(file: StaticString = #fileID, line: UInt = #line) {
    guard isChecked, !claim() else { return }
    fatalError("used by a thread that does not own it", file: file, line: line)
  }

  /// Gives up ownership, so that the object can be handed to another thread.
  @inline(__always)
  package func handOver() {
    if isChecked { owner.store(0, ordering: .relaxed) }
  }

  /// Whether the calling thread is the owner, or has now become it.
  package func claim() -> Bool {
    let thread = UInt(bitPattern: pthread_self().hashValue)
    let (isFirst, current) = owner.compareExchange(expected: 0, desired: thread, ordering: .relaxed)
    return isFirst || current == thread
  }
}
