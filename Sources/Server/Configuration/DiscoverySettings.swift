import MartletFlags
package import MartletMembership
package import MartletTLS

/// The service by which founding members find each other: an etcd cluster with keys below
/// `/_etcd/registry`, in the protocol of etcd's v3 discovery.
public struct DiscoverySettings: Hashable, Sendable {
  /// The name of the new cluster at the service. The IDs of its members are derived from it as
  /// well.
  public var token = ""
  /// Client addresses of the discovery service: `http://host:port`, `https://host:port`, or
  /// `host:port`.
  public var endpoints: [String] = []
  public var dialTimeout: Duration = .seconds(2)
  public var requestTimeout: Duration = .seconds(5)
  /// Idle time after which a connection is pinged, and how long the acknowledgement may take.
  public var keepaliveTime: Duration = .seconds(2)
  public var keepaliveTimeout: Duration = .seconds(6)
  /// Whether addresses without a scheme are used without TLS, unless a certificate or authorities are given.
  public var isPlain = true
  /// Whether the service's certificate is accepted without being verified.
  public var skipsVerification = false
  /// PEM files: the certificate and key of this member as a client, and the authorities that sign
  /// the service's certificate.
  public var certificateFile = ""
  public var keyFile = ""
  public var authoritiesFile = ""
  /// The user, or `user:password` when `password` is empty. Empty: no authentication.
  public var user = ""
  public var password = ""

  public init() {}

  /// Whether founders are looked up at a discovery service.
  package var isUsed: Bool { !endpoints.isEmpty || !token.isEmpty }

  /// A flag that would have no effect on an unencrypted connection.
  fileprivate var flagRequiringTLS: String? {
    if !authoritiesFile.isEmpty { return "--discovery-cacert" }
    if !certificateFile.isEmpty { return "--discovery-cert" }
    return isPlain ? nil : "--discovery-insecure-transport=false"
  }
}

/// Discovery settings that were checked.
package struct DiscoveryPlan: Hashable, Sendable {
  package let settings: DiscoverySettings
  package let urls: [ServerURL]
  package let user: (name: String, password: String)?

  package static func == (left: Self, right: Self) -> Bool { left.settings == right.settings }
  package func hash(into hasher: inout Hasher) { hasher.combine(settings) }

  /// The most addresses of the service.
  static let endpointsMax = 64

  /// Throws what is wrong with the settings.
  init(_ settings: DiscoverySettings) throws(ConfigurationError) {
    guard settings.endpoints.isEmpty == settings.token.isEmpty else {
      throw .invalid("both --discovery-endpoints and --discovery-token must be set.")
    }
    let parts = settings.token.split(separator: "/", omittingEmptySubsequences: false)
    guard parts.allSatisfy({ !["", ".", ".."].contains($0) }) else {
      throw .invalid(
        "--discovery-token: expected a name without empty parts, '.' or '..' between slashes, found "
          + "\(settings.token.debugDescription)."
      )
    }
    guard settings.certificateFile.isEmpty == settings.keyFile.isEmpty else {
      throw .invalid("--discovery-cert and --discovery-key must be given together.")
    }
    for (flag, duration) in [
      ("discovery-dial-timeout", settings.dialTimeout),
      ("discovery-request-timeout", settings.requestTimeout),
      ("discovery-keepalive-timeout", settings.keepaliveTimeout),
    ] where duration <= .zero {
      throw .invalid("--\(flag) must be greater than 0 (got \(GoDuration.text(duration))).")
    }
    guard settings.endpoints.count <= Self.endpointsMax else {
      throw .invalid("--discovery-endpoints: more than \(Self.endpointsMax) endpoints.")
    }
    var urls: [ServerURL] = []
    for endpoint in settings.endpoints {
      let scheme = settings.flagRequiringTLS == nil ? "http" : "https"
      do {
        urls.append(
          try ServerURL(endpoint.contains("://") ? endpoint : "\(scheme)://\(endpoint)")
        )
      } catch {
        throw .invalid("--discovery-endpoints: \(error).")
      }
    }
    if let flag = settings.flagRequiringTLS, let url = urls.first(where: { !$0.isSecure }) {
      throw .invalid(
        "\(flag) requires TLS, but the discovery endpoint \(url) is unencrypted. Use an https URL, "
          + "or remove the flag."
      )
    }
    self.settings = settings
    self.urls = urls
    user = try Self.user(settings)
  }

  private static func user(
    _ settings: DiscoverySettings
  ) throws(ConfigurationError) -> (String, String)? {
    guard !settings.user.isEmpty else {
      guard settings.password.isEmpty else {
        throw .invalid("--discovery-password requires --discovery-user.")
      }
      return nil
    }
    if !settings.password.isEmpty { return (settings.user, settings.password) }
    guard let colon = settings.user.firstIndex(of: ":") else {
      throw .invalid(
        "--discovery-user: the password is missing; use user:password or --discovery-password."
      )
    }
    let password = settings.user[settings.user.index(after: colon)...]
    return (String(settings.user[..<colon]), String(password))
  }

  /// The TLS of connections to the service.
  package var tls: ClientTLSSettings {
    var tls = ClientTLSSettings()
    tls.authoritiesFile = settings.authoritiesFile
    tls.certificateFile = settings.certificateFile
    tls.keyFile = settings.keyFile
    tls.skipsVerification = settings.skipsVerification
    return tls
  }
}
