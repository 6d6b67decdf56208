import Glibc
import MartletBase
import NIOCore

/// The defaults that `martlet init` and `martlet join` take from the machine.
enum LocalMachine {
  /// An address for documentation, which only a default route leads to.
  private static let distantHost = "198.51.100.1"

  /// The host name without its domain.
  static var name: String {
    var buffer = [CChar](repeating: 0, count: 256)
    gethostname(&buffer, buffer.count - 1)
    let bytes = buffer.map { UInt8(bitPattern: $0) }.prefix { $0 != 0 && $0 != UInt8(ascii: ".") }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// The address from which this machine reaches the first of `hosts` that it has a route to; otherwise that of its default
  /// route or of its first interface.
  static func address(towards hosts: [String]) -> String {
    if let address = (hosts + [distantHost]).lazy.compactMap(sourceAddress).first { return address }
    let addresses = ((try? System.enumerateDevices()) ?? []).compactMap(\.address)
    return addresses.filter { $0.protocol == .inet }.compactMap(\.ipAddress)
      .first { !$0.hasPrefix("127.") } ?? "127.0.0.1"
  }

  /// Connecting a UDP socket selects a route, and sends nothing.
  private static func sourceAddress(to host: String) -> String? {
    let host = host == "localhost" ? "127.0.0.1" : host
    guard let target = try? SocketAddress.makeAddressResolvingHost(host, port: 9) else {
      return nil
    }
    let descriptor = socket(target.protocol.rawValue, SocketKind.datagram, 0)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    guard target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0 else { return nil }
    var storage = sockaddr_storage()
    var length = socklen_t(MemoryLayout.size(ofValue: storage))
    return withUnsafeMutableBytes(of: &storage) { bytes in
      let address = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
      guard getsockname(descriptor, address, &length) == 0 else { return nil }
      return target.protocol == .inet
        ? SocketAddress(bytes.load(as: sockaddr_in.self)).ipAddress
        : SocketAddress(bytes.load(as: sockaddr_in6.self)).ipAddress
    }
  }

  static func absolute(_ path: String) -> String {
    guard !path.isEmpty, !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return "\(String(cString: directory))/\(path)"
  }
}
