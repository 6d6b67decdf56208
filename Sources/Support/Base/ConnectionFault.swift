/// Why a server could not be reached: a kind for decisions, and a text for people.
package struct ConnectionFault: Error, Hashable, Sendable, CustomStringConvertible {
  /// The raw values are part of a cluster's report.
  package enum Kind: String, Sendable {
    /// No response arrived in time.
    case silent = "silent"
    /// The connection was accepted and then closed: by a relay whose server is down, or by a server that expects another protocol.
    case closed = "closed"
    /// The server takes part in a TLS handshake, which fails.
    case tls = "tls"
    /// Like `tls`: the server's certificate is not from a trusted authority.
    case unknownAuthority = "unknown-authority"
    /// The server responds without TLS.
    case notTLS = "not-tls"
    /// The server is a member of another cluster.
    case otherCluster = "other-cluster"
    case other = "other"

    /// Whether a server runs there, and only TLS keeps the two sides apart.
    package var isOfTLS: Bool { self == .tls || self == .unknownAuthority || self == .notTLS }
  }

  package var kind: Kind
  package var reason: String
  /// How to trust an unknown authority. That does not apply to a managed cluster, for which it is always another cluster's.
  package var advice: String

  package static let silent = ConnectionFault(.silent, "no response")

  package init(_ kind: Kind, _ reason: String, advice: String = "") {
    self.kind = kind
    self.reason = reason
    self.advice = advice
  }

  package var description: String { text(isManaged: false) }

  package func text(isManaged: Bool) -> String {
    advice.isEmpty || isManaged ? reason : "\(reason); \(advice)"
  }
}
