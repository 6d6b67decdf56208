package import NIOCore

extension SocketAddress {
  /// `127.0.0.1:2379`, `[::1]:2379` or `unix:/run/a.sock`; empty for a unix socket without a name.
  package var text: String {
    guard let ip = ipAddress, let port else { return pathname.map { "unix:\($0)" } ?? "" }
    // A socket for both families gives an IPv4 client's address in this form.
    if ip.hasPrefix("::ffff:"), ip.contains(".") {
      return "\(ip.dropFirst("::ffff:".count)):\(port)"
    }
    return ip.contains(":") ? "[\(ip)]:\(port)" : "\(ip):\(port)"
  }
}
