import Glibc
package import MartletMembership
import MartletSockets
import NIOCore

/// A socket that is bound without listening. With `SO_REUSEADDR`, a member can bind its port too, while the system gives it
/// to no socket that asks for a free port.
package final class BoundSocket {
  package let descriptor: Int32
  /// The error number of `bind`, or 0.
  package let failure: Int32

  /// Nil for a Unix socket, and if the system lacks the address family.
  package convenience init?(at url: ServerURL) {
    guard !url.isUnixSocket else { return nil }
    self.init(host: url.host, port: Int(url.port), reusesPort: false)
  }

  /// Binds the address that `ServerBootstrap.listen` would.
  static func listening(host: String, port: Int, leavesIPv6: Bool, reusesPort: Bool) -> BoundSocket?
  {
    guard ["", "::"].contains(host) || host == "0.0.0.0" && !leavesIPv6 else {
      return BoundSocket(host: host, port: port, reusesPort: reusesPort)
    }
    let both = BoundSocket(host: "::", port: port, reusesPort: reusesPort)
    if both?.failure == 0 || both?.failure == EADDRINUSE && host != "0.0.0.0" { return both }
    return BoundSocket(host: "0.0.0.0", port: port, reusesPort: reusesPort)
  }

  private init?(host: String, port: Int, reusesPort: Bool) {
    guard let address = try? SocketAddress(ipAddress: ListenHost.resolved(host), port: port) else {
      return nil
    }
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
    if address.protocol == .inet6 {
      var isOnlyIPv6: Int32 = 0
      setsockopt(
        descriptor,
        Int32(IPPROTO_IPV6),
        IPV6_V6ONLY,
        &isOnlyIPv6,
        socklen_t(MemoryLayout<Int32>.size)
      )
    }
    self.descriptor = descriptor
    failure = address.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
  }

  deinit {
    // A child process that the application is starting has a copy of the descriptor, so closing it may not end the reservation.
    setReusesAddress(true)
    close(descriptor)
  }

  /// Listens for a moment, because the kernel finds some conflicts only then. Afterwards the socket refuses connections, and no
  /// other can listen on its port. Returns 0, or the error's number.
  package func reserve() -> Int32 {
    guard failure == 0 else { return failure }
    guard listen(descriptor, 0) == 0, shutdown(descriptor, Int32(SHUT_RD)) == 0 else {
      return errno
    }
    setReusesAddress(false)
    return 0
  }

  private func setReusesAddress(_ reusesAddress: Bool) {
    var value: Int32 = reusesAddress ? 1 : 0
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &value, socklen_t(MemoryLayout<Int32>.size))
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
