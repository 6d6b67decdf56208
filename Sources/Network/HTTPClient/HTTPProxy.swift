import MartletBase
import MartletTLS
import MartletURLs

/// The proxy for a server, according to the environment variables that curl reads.
package struct HTTPProxy: Equatable, Sendable {
  enum Kind { case http, socks5 }

  let kind: Kind
  package let origin: HTTPOrigin
  /// Empty if the proxy needs no credentials.
  let user: [UInt8]
  let password: [UInt8]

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

  private init?(_ text: String) {
    let whole: String = text.contains("://") ? text : "http://\(text)"
    // Passwords often have characters that a URL must encode.
    let at: String.Index = whole.lastIndex(of: "@") ?? whole.startIndex
    guard
      let url = URLParts(PercentCoding.encode(whole[..<at].utf8, keeping: "%:/") + whole[at...]),
      url.isHTTP || url.scheme == "socks5" || url.scheme == "socks5h",
      let origin = HTTPOrigin(url, defaultPort: url.scheme == "https" ? 443 : 1080)
    else { return nil }
    self.origin = origin
    kind = url.isHTTP ? .http : .socks5
    user = PercentCoding.decode((url.user ?? "").utf8)
    password = PercentCoding.decode((url.password ?? "").utf8)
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
