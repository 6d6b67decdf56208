import MartletBase
import NIOCore

/// Decides which requests of web browsers are served. Any page can make its visitor's browser send requests to
/// addresses that only the visitor reaches, and can give its own name such an address (DNS rebinding).
///
/// Requests of other programs are always served, under any host name. The decision rests on headers that a page cannot
/// remove from its requests.
package struct BrowserPolicy: Sendable {
  package enum Verdict: Equatable {
    /// `reader` is the value of `Access-Control-Allow-Origin`; nil if no page may read the response.
    case serve(reader: String?)
    case refuse
  }

  /// Returns a header's value by its name in lower case.
  package typealias Headers = (String) -> String?

  private let origins: Set<String>
  private let ownHosts: Set<String>

  static let refusal: String =
    "martlet: a web page has access only if the member's --cors names its origin. To open this "
    + "address in a browser, use an IP address or the host of an advertised client URL."

  /// Pages of `origins` are served; `*` stands for all. `ownHosts` are names that no other site controls.
  package init(origins: [String] = [], ownHosts: [String] = []) {
    self.origins = Set(origins)
    self.ownHosts = Set(ownHosts.map { $0.lowercased() } + ["localhost"])
  }

  package func verdict(method: String, header: Headers) -> Verdict {
    if origins.contains("*") { return .serve(reader: "*") }
    if let origin = header("origin") {
      if origins.contains(origin) { return .serve(reader: origin) }
      return isWebSocketLibrary(origin: origin, header) ? .serve(reader: nil) : .refuse
    }
    // A browser omits the origin only when it reads: for the page's own origin, for an element, or to navigate.
    let isRead: Bool = method == "GET" || method == "HEAD"
    guard Self.announcesBrowser(header) || (isRead && mayBeDisguisedPage(header)) else {
      return .serve(reader: nil)
    }
    return isRead && allowsRead(header) ? .serve(reader: nil) : .refuse
  }

  /// Browsers send `Sec-Fetch-Site` only with TLS and to loopback names. The `User-Agent` of every engine mentions
  /// Gecko, whereas "Mozilla" is also in those of PowerShell and Qt.
  private static func announcesBrowser(_ header: Headers) -> Bool {
    header("sec-fetch-site") != nil || header("user-agent")?.contains("Gecko") == true
  }

  /// In some browsers, a page can replace `User-Agent` in requests to its own name. It can neither remove
  /// `Accept-Language`, nor set `Accept-Encoding`, which is `identity` for a range. Node.js sends both too, but with
  /// `Sec-Fetch-Mode`, which a page cannot add.
  private func mayBeDisguisedPage(_ header: Headers) -> Bool {
    guard header("accept-language") != nil, header("sec-fetch-mode") == nil,
      let encodings = header("accept-encoding"),
      encodings.hasPrefix("gzip, deflate") || encodings.hasPrefix("identity")
    else { return false }
    return !hasOwnHost(header)
  }

  /// Some libraries name the server itself as the origin. A page has no control over the headers of a handshake.
  private func isWebSocketLibrary(origin: String, _ header: Headers) -> Bool {
    guard header("sec-websocket-key") != nil, header("accept-language") == nil,
      !Self.announcesBrowser(header), let host = header("host")
    else { return false }
    return origin == "http://\(host)" || origin == "https://\(host)"
  }

  /// Allows a navigation whose response only the user sees, and the reads of an allowed page that a reverse proxy
  /// serves from the same origin as the API.
  private func allowsRead(_ header: Headers) -> Bool {
    if let destination = header("sec-fetch-dest") {
      if destination == "document" { return true }
    } else if header("upgrade-insecure-requests") != nil {
      // Without `Sec-Fetch-Dest`, this header marks a navigation.
      return hasOwnHost(header)
    }
    guard let referrer = header("referer") else { return false }
    return origins.contains { referrer.hasPrefix("\($0)/") }
  }

  /// Whether the requested host cannot be the name of another site.
  private func hasOwnHost(_ header: Headers) -> Bool {
    guard let address = HostAndPort((header("host") ?? "")[...]) else { return false }
    let host: String = address.host.lowercased()
    return ownHosts.contains(host) || (try? SocketAddress(ipAddress: host, port: 0)) != nil
  }
}
