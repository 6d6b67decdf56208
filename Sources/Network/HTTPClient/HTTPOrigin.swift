import MartletBase
package import MartletURLs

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

  /// Returns nil unless the URL has a valid host and port. Without `defaultPort`, that of HTTP or HTTPS applies.
  package init?(_ url: URLParts, defaultPort: Int? = nil) {
    guard (1...253).contains(url.host.utf8.count), url.port != 0,
      PercentCoding.encode(url.host.utf8, keeping: ":") == url.host
    else { return nil }
    self.init(isSecure: url.scheme == "https", host: url.host, port: url.port ?? defaultPort)
  }

  package var hostAndPort: String { "\(bracketedHost):\(port)" }

  /// The value of the `Host` header.
  package var authority: String { port == (isSecure ? 443 : 80) ? bracketedHost : hostAndPort }

  package var description: String { (isSecure ? "https://" : "http://") + authority }

  private var bracketedHost: String { host.contains(":") ? "[\(host)]" : host }
}
