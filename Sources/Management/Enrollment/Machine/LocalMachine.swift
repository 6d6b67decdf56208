import Glibc
import MartletBase
import MartletConfiguration
import MartletSockets
import NIOCore

/// The name and the addresses of this machine. The methods may block on DNS.
package enum LocalMachine {
  /// Addresses from the ranges reserved for documentation. Only a default route matches them, so
  /// their source address is that of the default route.
  private static let distantHosts = ["198.51.100.1", "2001:db8:ffff::1"]
  /// `IPV6_ADDR_PREFERENCES` and `IPV6_PREFER_SRC_PUBLIC` of Linux, which the C library does not declare.
  private static let addressPreferences: Int32 = 72
  private static let preferPublic: Int32 = 2

  /// The host name without its domain.
  package static var name: String {
    var buffer = [CChar](repeating: 0, count: 256)
    gethostname(&buffer, buffer.count - 1)
    let bytes = buffer.map { UInt8(bitPattern: $0) }.prefix { $0 != 0 && $0 != UInt8(ascii: ".") }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// The addresses at which other machines may reach this one, those of IPv4 first.
  static var addresses: [String] {
    let all = NetworkInterface.all().filter { !$0.isGuestBridge }.map(\.address).filter(
      \.isRoutable
    )
    return (all.filter { $0.protocol == .inet } + all.filter { $0.protocol != .inet })
      .compactMap(\.ipAddress)
  }

  /// The address from which this machine reaches the first of `hosts` that it has a route to; otherwise that of its default
  /// route or of its first interface. Nil without a network.
  static func address(towards hosts: [String]) -> String? {
    let named = hosts.lazy.compactMap { resolve($0).lazy.compactMap(sourceAddress).first }.first
    let distant = distantHosts.flatMap(resolve).compactMap(sourceAddress).first { $0.isRoutable }
    return (named ?? distant)?.ipAddress ?? addresses.first
  }

  /// Whether `host` has an address of this machine; nil if it cannot be resolved.
  static func owns(_ host: String) -> Bool? {
    let addresses = resolve(host)
    guard !addresses.isEmpty else { return nil }
    return addresses.contains { address in
      withSocket(for: address) { descriptor in
        address.withSockAddr { bind(descriptor, $0, socklen_t($1)) } == 0
      } ?? false
    }
  }

  /// All addresses of a host name, or the IP address itself.
  static func resolve(_ host: String) -> [SocketAddress] {
    var hints = addrinfo()
    hints.ai_socktype = SocketKind.datagram
    var list: UnsafeMutablePointer<addrinfo>?
    guard getaddrinfo(ListenHost.resolved(host), nil, &hints, &list) == 0, let first = list else {
      return []
    }
    defer { freeaddrinfo(first) }
    return sequence(first: first) { $0.pointee.ai_next }.compactMap {
      SocketAddress(ip: $0.pointee.ai_addr)
    }
  }

  /// Connecting a UDP socket selects a route, and sends nothing.
  private static func sourceAddress(to host: SocketAddress) -> SocketAddress? {
    var target = host
    target.port = 9
    return withSocket(for: target) { descriptor -> SocketAddress? in
      // A temporary IPv6 address would expire within days.
      var preference = preferPublic
      let size = socklen_t(MemoryLayout<Int32>.size)
      setsockopt(descriptor, Int32(IPPROTO_IPV6), addressPreferences, &preference, size)
      guard target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0 else { return nil }
      var storage = sockaddr_storage()
      var length = socklen_t(MemoryLayout.size(ofValue: storage))
      return withUnsafeMutableBytes(of: &storage) { bytes -> SocketAddress? in
        let address = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
        return getsockname(descriptor, address, &length) == 0 ? SocketAddress(ip: address) : nil
      }
    }
  }

  private static func withSocket<Value>(
    for address: SocketAddress,
    _ body: (Int32) -> Value?
  ) -> Value? {
    let descriptor = socket(address.protocol.rawValue, SocketKind.datagram, 0)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    return body(descriptor)
  }

  static func absolute(_ path: String) -> String { SetupFlags.absolute(path) }
}
