package import NIOCore
package import NIOPosix

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

extension ServerBootstrap {
  /// Binds a TCP socket as Go's `net.Listen` does. A wildcard or the empty host serves IPv4 and IPv6, as far as the
  /// system has them, and a name stands for its first IPv4 address if it has one.
  ///
  /// With `leavesIPv6`, `0.0.0.0` serves only IPv4, so that another socket can bind an IPv6 address with the same port.
  package func listen(host: String, port: Int, leavesIPv6: Bool = false) async throws -> any Channel
  {
    let found: [SocketAddress] = try await withCheckedThrowingContinuation { continuation in
      NameLookup.resolve(host.isEmpty ? "::" : ListenHost.resolved(host), port: port) {
        continuation.resume(with: $0)
      }
    }
    let address = found.first { $0.protocol == .inet } ?? found[0]
    guard address.ipAddress == "::" || (address.ipAddress == "0.0.0.0" && !leavesIPv6) else {
      return try await bind(to: address).get()
    }
    do {
      return try await bind(to: SocketAddress(ipAddress: "::", port: port)).get()
    } catch let error as IOError where address.protocol == .inet || error.errnoCode != EADDRINUSE {
      return try await bind(to: SocketAddress(ipAddress: "0.0.0.0", port: port)).get()
    }
  }

  /// Lets the kernel close accepted connections whose other machine has vanished, with the interval that etcd uses.
  package func probingIdleConnections() -> ServerBootstrap {
    #if canImport(Darwin)
    let idle = TCP_KEEPALIVE
    #else
    let idle = TCP_KEEPIDLE
    #endif
    return childChannelOption(.socketOption(.so_keepalive), value: 1)
      .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: idle)), value: 30)
      .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPINTVL)), value: 30)
  }
}
