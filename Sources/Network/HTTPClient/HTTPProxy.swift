import MartletBase
import MartletTLS

/// The proxy for a server, according to the environment variables that curl reads.
package struct HTTPProxy: Equatable, Sendable {
  enum Kind { case http, socks5 }

  let kind: Kind
  package let origin: HTTPOrigin
  /// Empty if the proxy needs no credentials.
  private(set) var user: [UInt8] = []
  private(set) var password: [UInt8] = []

  /// Returns nil if `server` is reached directly. `variable` returns nil for an empty variable.
  package static func select(
    for server: HTTPOrigin,
    variable: (String) -> String?
  ) throws(HTTPFailure) -> HTTPProxy? {
    let exceptions = variable("no_proxy") ?? variable("NO_PROXY") ?? ""
    let patterns = exceptions.split { $0 == "," || $0.isWhitespace }
    guard !patterns.contains(where: { matches(server, $0.lowercased()) }) else { return nil }
    // HTTP_PROXY is left out, because a web server sets it from a request's header for the programs that it starts.
    let names = server.isSecure ? ["https_proxy", "HTTPS_PROXY"] : ["http_proxy"]
    for name in names + ["all_proxy", "ALL_PROXY"] {
      guard let url = variable(name) else { continue }
      guard let proxy = HTTPProxy(url) else {
        throw HTTPFailure(
          "\(name) must have the form SCHEME://[USER:PASSWORD@]HOST[:PORT], with the scheme http, "
            + "https, socks5 or socks5h"
        )
      }
      return proxy
    }
    return nil
  }

  private init?(_ url: String) {
    let separator = url.firstRange(of: "://")
    let scheme = separator.map { url[..<$0.lowerBound].lowercased() } ?? "http"
    guard ["http", "https", "socks5", "socks5h"].contains(scheme) else { return nil }
    var authority = url[(separator?.upperBound ?? url.startIndex)...].prefix { $0 != "/" }
    var credentials: [[UInt8]] = []
    if let at = authority.lastIndex(of: "@") {
      for part in authority[..<at].split(
        separator: ":",
        maxSplits: 1,
        omittingEmptySubsequences: false
      ) {
        guard let bytes = PercentEncoding.decode(Array(part.utf8)[...]) else { return nil }
        credentials.append(bytes)
      }
      authority = authority[at...].dropFirst()
    }
    let isSecure = scheme == "https"
    guard
      let origin = HTTPOrigin(
        isSecure: isSecure,
        authority: authority,
        defaultPort: isSecure ? 443 : 1080
      )
    else { return nil }
    self.origin = origin
    kind = scheme.hasPrefix("socks") ? .socks5 : .http
    user = credentials.first ?? []
    password = credentials.dropFirst().first ?? []
  }

  /// The value of `Proxy-Authorization`.
  var authorization: String? {
    user.isEmpty ? nil : "Basic " + Base64.encode(user + [UInt8(ascii: ":")] + password)
  }

  /// `pattern` is `*`, a domain, an address or a network such as `10.0.0.0/8`.
  private static func matches(_ server: HTTPOrigin, _ pattern: String) -> Bool {
    if pattern == "*" || pattern == server.hostAndPort.lowercased() { return true }
    guard let address = HostNames.address(server.host) else {
      let domain = pattern.split(separator: ".").drop { $0 == "*" }
      let labels = server.host.lowercased().split(separator: ".")
      return !domain.isEmpty && labels.suffix(domain.count).elementsEqual(domain)
    }
    let parts = pattern.split(separator: "/", maxSplits: 1).map { String($0) }
    guard let network = parts.first.flatMap(HostNames.address), network.count == address.count,
      let bits = parts.count == 1 ? address.count * 8 : Int(parts[1]),
      (0...address.count * 8).contains(bits)
    else { return false }
    return (0..<bits).allSatisfy { bit in
      let difference: UInt8 = address[bit / 8] ^ network[bit / 8]
      return difference & (0x80 >> UInt8(bit % 8)) == 0
    }
  }
}
