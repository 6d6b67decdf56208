import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Clocks, random numbers and threads that replace those of the operating system, so that the simulator runs blocking code unchanged.
///
/// `SystemTime`, `CurrentGenerator`, `WorkerThread` and `Mailbox` use the one that `CurrentSystem` has for the calling thread.
package protocol VirtualSystem: AnyObject {
  var monotonicNanoseconds: UInt64 { get }
  var wallNanoseconds: Int64 { get }
  func nextRandom() -> UInt64

  /// Returns the number of the new thread.
  func startThread(_ body: @escaping () -> Void) -> Int
  func join(thread: Int)
  /// Blocks until `wake` is called for `condition`. Returns false if the monotonic clock has reached `deadline` before.
  func wait(for condition: ObjectIdentifier?, until deadline: UInt64?) -> Bool
  func wake(_ condition: ObjectIdentifier)
}

/// The `VirtualSystem` of each thread. Only the simulator sets one.
package enum CurrentSystem {
  private struct Slot {
    let system: any VirtualSystem
  }

  /// Spares all other programs the lookup.
  private static let isUsed = Atomic<Bool>(false)
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    pthread_key_create(&key, nil)
    return key
  }()

  /// Nil if the calling thread uses the operating system.
  @inline(__always)
  package static var virtual: (any VirtualSystem)? {
    isUsed.load(ordering: .relaxed) ? lookUp() : nil
  }

  @inline(never)
  private static func lookUp() -> (any VirtualSystem)? {
    pthread_getspecific(key)?.assumingMemoryBound(to: Slot.self).pointee.system
  }

  /// Runs `body` with `system` in place of the operating system.
  package static func using<Value>(_ system: any VirtualSystem, _ body: () -> Value) -> Value {
    if !isUsed.load(ordering: .relaxed) { isUsed.store(true, ordering: .relaxed) }
    let previous: UnsafeMutableRawPointer? = pthread_getspecific(key)
    defer { pthread_setspecific(key, previous) }
    return withUnsafePointer(to: Slot(system: system)) { slot in
      pthread_setspecific(key, slot)
      return body()
    }
  }
}

/// The random numbers of the current system. Not for secrets, because those of the simulator can be predicted.
package struct CurrentGenerator: RandomNumberGenerator {
  package init() {}

  package mutating func next() -> UInt64 {
    CurrentSystem.virtual?.nextRandom() ?? UInt64.random(in: 0 ... .max)
  }
}
