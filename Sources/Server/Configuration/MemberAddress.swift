import MartletBase
import NIOCore

/// A value of `--address`: a host under which a member is reached, and the port if it is not the member's client port.
package struct MemberAddress: Hashable, Sendable {
  /// An IPv6 address has no brackets here.
  package let host: String
  package let port: UInt16?

  /// The longest host name that DNS allows.
  private static let hostBytesMax = 253

  package init(_ text: String, flag: String = "address") throws(ConfigurationError) {
    func invalid(_ reason: String) -> ConfigurationError {
      .usage("--\(flag): \(reason), found \(URLCredentials.masked(text).debugDescription).")
    }
    guard !text.contains("/") else { throw invalid("expected a host name or an IP address") }
    let parts = HostAndPort(text[...])
    host = String(parts?.host ?? text[...]).lowercased()
    port = parts?.portNumber
    guard parts?.port == nil || (port ?? 0) > 0 else { throw invalid("the port is not valid") }
    guard ipAddress != nil || Self.isHostName(host) else {
      throw invalid("expected a host name or an IP address")
    }
    guard !["0.0.0.0", "::"].contains(ipAddress) else {
      throw invalid("expected an address that others can connect to")
    }
  }

  /// Whether only this machine can reach the host.
  package var isLoopback: Bool {
    host == "localhost" || ipAddress == "::1" || ipAddress?.hasPrefix("127.") == true
  }

  package var isIPv6: Bool { host.contains(":") }

  /// The HTTPS URL of the host; `defaultPort` applies unless the address has a port.
  package func url(defaultPort: Int) -> String {
    "https://\(isIPv6 ? "[\(host)]" : host):\(port.map { Int($0) } ?? defaultPort)"
  }

  private var ipAddress: String? { (try? SocketAddress(ipAddress: host, port: 0))?.ipAddress }

  /// A name that ends in a number is a mistyped IP address.
  private static func isHostName(_ text: String) -> Bool {
    let labels = text.split(separator: ".", omittingEmptySubsequences: false)
    return text.utf8.count <= hostBytesMax && labels.last?.allSatisfy(\.isNumber) == false
      && labels.allSatisfy { SetupFlags.isName(String($0)) }
  }
}
