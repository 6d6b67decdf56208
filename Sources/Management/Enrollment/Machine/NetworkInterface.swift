import Glibc
import NIOCore

/// One IP address of a network interface that is up and has a link.
struct NetworkInterface {
  let name: String
  let address: SocketAddress
  let mask: SocketAddress?

  /// In the kernel's order; empty if the process may not list them.
  static func all() -> [NetworkInterface] {
    var list: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&list) == 0, let first = list else { return [] }
    defer { freeifaddrs(first) }
    return sequence(first: first) { $0.pointee.ifa_next }.compactMap {
      pointer -> NetworkInterface? in
      let entry = pointer.pointee
      guard entry.ifa_flags & UInt32(IFF_RUNNING) != 0,
        let address = SocketAddress(ip: entry.ifa_addr)
      else { return nil }
      return NetworkInterface(
        name: String(cString: entry.ifa_name),
        address: address,
        mask: SocketAddress(ip: entry.ifa_netmask)
      )
    }
  }

  /// Whether it connects this machine's containers or virtual machines. Such a bridge has the same address on every machine,
  /// and may be up before the network is.
  var isGuestBridge: Bool {
    // Docker names the bridge of a user's network with twelve hexadecimal digits.
    if name.hasPrefix("br-"), name.count == 15, name.dropFirst(3).allSatisfy(\.isHexDigit) {
      return true
    }
    return ["docker", "podman", "cni", "virbr", "lxcbr", "lxdbr"].contains { name.hasPrefix($0) }
  }

  /// The address that reaches all hosts of the subnet; nil if `own` is not this interface's address, or has no neighbours.
  func broadcast(for own: SocketAddress, port: Int) -> SocketAddress? {
    guard own.ipAddress == address.ipAddress || (own.isIPv4Loopback && address.isIPv4Loopback)
    else {
      return nil
    }
    guard address.protocol == .inet else {
      var allNodes = LocalMachine.resolve("ff02::1%\(name)").first
      allNodes?.port = port
      return allNodes
    }
    let hostBits = (mask?.octets ?? []).map { ~$0 }
    guard hostBits.reduce(0, { $0 + $1.nonzeroBitCount }) > 1 else { return nil }
    let text = zip(address.octets, hostBits).map { String($0 | $1) }.joined(separator: ".")
    return try? SocketAddress(ipAddress: text, port: port)
  }
}

extension SocketAddress {
  /// Nil unless the address is one of IPv4 or IPv6.
  init?(ip address: UnsafePointer<sockaddr>?) {
    guard let address else { return nil }
    switch Int32(address.pointee.sa_family) {
    case AF_INET: self.init(UnsafeRawPointer(address).loadUnaligned(as: sockaddr_in.self))
    case AF_INET6: self.init(UnsafeRawPointer(address).loadUnaligned(as: sockaddr_in6.self))
    default: return nil
    }
  }

  /// The four bytes of an IPv4 address.
  fileprivate var octets: [UInt8] {
    (ipAddress ?? "").split(separator: ".").compactMap { UInt8($0) }
  }

  fileprivate var isIPv4Loopback: Bool { ipAddress?.hasPrefix("127.") == true }

  /// Whether the address is neither a loopback nor a link-local one, so that other machines can use it in a URL.
  var isRoutable: Bool {
    guard let text = ipAddress, text != "::1" else { return false }
    return !["127.", "169.254.", "fe80:"].contains { text.hasPrefix($0) }
  }
}
