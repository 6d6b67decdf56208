/// Decides which endpoints a client may use. A client that has TLS never falls back to an unencrypted connection.
struct EndpointPolicy {
  private let hasSettings: Bool
  /// With TLS settings, or with an `https` endpoint that is verified against the system's authorities.
  private let usesTLS: Bool

  /// `configured` are the endpoints that the program has chosen.
  init(hasSettings: Bool, configured: [String]) {
    self.hasSettings = hasSettings
    usesTLS =
      hasSettings
      || configured.contains { (try? EndpointAddress($0, isSecure: false))?.isSecure == true }
  }

  /// Parses an endpoint that the program has chosen. Throws `invalidArgument` if the TLS settings would not apply to it.
  func address(_ text: String) throws(ClientError) -> EndpointAddress {
    let address = try EndpointAddress(text, isSecure: hasSettings)
    guard address.isSecure || !hasSettings else {
      throw .invalid(
        "the endpoint \(text) is unencrypted, but the client has TLS settings; use https://, or remove the settings"
      )
    }
    return address
  }

  /// Whether the client may use a URL that a member advertises.
  func accepts(advertised url: String) -> Bool {
    !usesTLS || (try? EndpointAddress(url, isSecure: hasSettings))?.isSecure == true
  }
}

extension Client {
  /// The URLs among those of the member list that this client may use: with TLS, only the encrypted ones.
  package func usable(advertised urls: [String]) -> [String] {
    urls.filter(caller.endpoints.policy.accepts(advertised:))
  }
}

extension ClientConfiguration {
  /// Whether an endpoint's scheme rules out TLS.
  package static func isUnencrypted(_ endpoint: String) -> Bool {
    (try? EndpointAddress(endpoint, isSecure: true))?.isSecure == false
  }
}
