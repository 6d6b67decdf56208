import Glibc

/// The keys that were attached to a lease when it ended, in ascending order of their bytes.
package final class LeaseKeys: @unchecked Sendable {
  // Only the apply thread uses it.

  private var keys: [UnsafeRawBufferPointer] = []

  init(capacity: Int) {
    keys.reserveCapacity(capacity)
  }

  deinit {
    removeAll { _ in }
  }

  /// Takes ownership of memory from `malloc`, with a key that is greater than the earlier ones.
  func adopt(_ key: UnsafeRawBufferPointer) {
    keys.append(key)
  }

  /// Calls `body` with the keys, which are valid only during the call.
  package func withKeys<Result>(_ body: ([UnsafeRawBufferPointer]) -> Result) -> Result {
    withExtendedLifetime(self) { body(keys) }
  }

  /// Frees the keys.
  package func removeAll(_ progress: LeaseRegistry.Progress) {
    while let key = keys.popLast() {
      free(UnsafeMutableRawPointer(mutating: key.baseAddress))
      progress(1)
    }
  }
}
