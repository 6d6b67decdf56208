import Glibc
package import MartletMembership
import MartletSockets
import NIOCore

/// A socket that is bound without listening. With `SO_REUSEADDR`, a member can bind its port too, while the system gives it
/// to no socket that asks for a free port.
package final class BoundSocket {
  private let descriptor: Int32
  /// The error number of `bind`, or 0.
  package let failure: Int32

  /// Nil for a Unix socket, and if the system lacks the address family.
  package init?(at url: ServerURL, reusesPort: Bool = false) {
    guard !url.isUnixSocket,
      let address = try? SocketAddress(
        ipAddress: ListenHost.resolved(url.host),
        port: Int(url.port)
      )
    else { return nil }
    let descriptor: Int32 = socket(
      address.protocol.rawValue,
      Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue),
      0
    )
    guard descriptor >= 0 else { return nil }
    var isOn: Int32 = 1
    for option in [SO_REUSEADDR] + (reusesPort ? [SO_REUSEPORT] : []) {
      setsockopt(descriptor, SOL_SOCKET, option, &isOn, socklen_t(MemoryLayout<Int32>.size))
    }
    self.descriptor = descriptor
    failure = address.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
  }

  deinit { close(descriptor) }

  /// Other sockets can no longer listen on the port.
  func excludeOthers() {
    var isOn: Int32 = 0
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
  }

  package var port: Int {
    withUnsafeTemporaryAllocation(byteCount: 32, alignment: 8) { bytes in
      var length = socklen_t(bytes.count)
      getsockname(descriptor, bytes.assumingMemoryBound(to: sockaddr.self).baseAddress, &length)
      // In both address families, the port follows the family's two bytes.
      return Int(bytes[2]) << 8 | Int(bytes[3])
    }
  }
}
