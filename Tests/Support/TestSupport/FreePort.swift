import Glibc
import Synchronization
import Testing

/// Below the ports of the Python tests, and below those that the system assigns by itself.
private let ports = 4000..<10_000
private let portsTried = Atomic(Int.random(in: 0..<ports.count))

/// A port on which nothing listens, and which no concurrent test has received.
package func freePort() throws -> Int {
  for _ in ports {
    let port = ports.lowerBound + portsTried.add(1, ordering: .relaxed).newValue % ports.count
    if try isFree(port) { return port }
  }
  throw NoFreePort()
}

private struct NoFreePort: Error {}

private func isFree(_ port: Int) throws -> Bool {
  let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
  try #require(descriptor >= 0)
  defer { close(descriptor) }
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_port = in_port_t(port).bigEndian
  address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
  let length = socklen_t(MemoryLayout<sockaddr_in>.size)
  return withUnsafePointer(to: &address) { pointer in
    pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
      bind(descriptor, $0, length) == 0
    }
  }
}
