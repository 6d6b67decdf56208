package import NIOCore
import Synchronization

/// Makes the connections to one name take its addresses in turn. A server that hangs still accepts connections, so the
/// resolver's order would always lead to the same one. Thread-safe.
package final class AddressRotation: Sendable {
  private let last = Mutex<String?>(nil)

  package init() {}

  package func connected(to address: SocketAddress?) {
    last.withLock { $0 = address?.ipAddress }
  }

  /// Begins after the address of the last connection; nil before the first one.
  func ordered(_ addresses: [SocketAddress]) -> [SocketAddress]? {
    guard let last = last.withLock({ $0 }) else { return nil }
    // Name servers shuffle their records.
    let sorted: [SocketAddress] = addresses.sorted { $0.ipAddress ?? "" < $1.ipAddress ?? "" }
    let next: Int = sorted.firstIndex { $0.ipAddress ?? "" > last } ?? 0
    return Array(sorted[next...] + sorted[..<next])
  }
}
