import MartletBase

/// The scheme, host and port of a server.
package struct HTTPOrigin: Hashable, Sendable, CustomStringConvertible {
  package let isSecure: Bool
  /// An IPv6 address has no brackets.
  package var host: String
  package let port: Int

  package init(isSecure: Bool, host: String, port: Int? = nil) {
    self.isSecure = isSecure
    self.host = host
    self.port = port ?? (isSecure ? 443 : 80)
  }

  /// Parses `HOST[:PORT]`. Without `defaultPort`, that of the scheme applies.
  package init?(isSecure: Bool, authority: Substring, defaultPort: Int? = nil) {
    guard let parts = HostAndPort(authority), (1...253).contains(parts.host.utf8.count),
      parts.host.utf8.allSatisfy({ PercentEncoding.isAlphanumeric($0) || "-._:".utf8.contains($0) }
      ),
      parts.port == nil || (parts.portNumber ?? 0) > 0
    else { return nil }
    let port = parts.portNumber.map { Int($0) } ?? defaultPort
    self.init(isSecure: isSecure, host: String(parts.host), port: port)
  }

  package var hostAndPort: String { "\(bracketedHost):\(port)" }

  /// The value of the `Host` header.
  package var authority: String { port == (isSecure ? 443 : 80) ? bracketedHost : hostAndPort }

  package var description: String { (isSecure ? "https://" : "http://") + authority }

  private var bracketedHost: String { host.contains(":") ? "[\(host)]" : host }
}
