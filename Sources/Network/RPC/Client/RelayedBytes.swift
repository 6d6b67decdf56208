import Synchronization

/// The responses of calls within the process that are on their way to one connection, as through the JSON gateway. Such a call
/// may run on another event loop than the connection. Thread-safe.
package final class RelayedBytes: Sendable {
  /// A message is also held as JSON, and in the buffer of a frame.
  private static let copyCount = 3

  private let count = Atomic<Int>(0)

  package init() {}

  /// About how much memory they take, in bytes.
  package var weight: Int { count.load(ordering: .relaxed) * Self.copyCount }

  package func add(_ bytes: Int) {
    count.wrappingAdd(bytes, ordering: .relaxed)
  }
}
