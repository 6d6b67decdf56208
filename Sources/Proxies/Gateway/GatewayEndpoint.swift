import MartletURLs

/// A server behind the gateway.
package struct GatewayEndpoint: Hashable, Sendable, CustomStringConvertible {
  /// A host name or an address. An IPv6 address has no brackets.
  package let host: String
  package let port: Int
  /// Priority and weight are used as in SRV records: of the endpoints that work, those with the lowest
  /// priority are used, in proportion to their weights.
  package let priority: UInt16
  package let weight: UInt16

  package init(host: String, port: Int, priority: UInt16 = 0, weight: UInt16 = 0) {
    self.host = host
    self.port = port
    self.priority = priority
    self.weight = weight
  }

  /// Reads `host:port`. A scheme and a path, as in `https://host:2379/`, are ignored. Returns nil when
  /// the text is not an endpoint.
  package init?(_ text: String) {
    guard let url = URLParts(endpoint: text), url.isHTTP || url.scheme == "unix",
      let port = url.port
    else { return nil }
    self.init(host: url.host, port: port)
  }

  package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
