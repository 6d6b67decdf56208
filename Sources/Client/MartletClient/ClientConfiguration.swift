public import CoreMetrics
public import Logging
package import MartletTLS
public import NIOCore
public import Tracing

/// The endpoints, credentials and timeouts of a `Client`.
public struct ClientConfiguration: Sendable {
  /// The members' addresses: `http://host:port`, `https://host:port`, `host:port` or
  /// `unix:///path`. Without a scheme, `tls` decides.
  public var endpoints: [String]
  /// The TLS settings, which rule out `http` and `unix` endpoints. With nil, `https` endpoints are checked against the system's authorities.
  public var tls: TLS?
  /// The user that calls authenticate as. The password is sent once to get a token, and again when
  /// the token has expired.
  public var credentials: Credentials?
  /// The time limit of a call, including its retries; nil for none. It does not apply to streams,
  /// or to calls that wait by design (`Locks.lock`, `Elections.campaign`).
  public var deadline: Duration? = .seconds(10)
  /// How calls are distributed among the healthy endpoints.
  public var balancing = Balancing.roundRobin
  /// The time limit for connecting to an endpoint, including the TLS handshake and the member's
  /// HTTP/2 settings. No request is sent before that is complete. If a member accepts connections
  /// but responds too slowly, each further attempt gets twice the time, up to eight times this limit.
  public var connectTimeout: Duration = .seconds(2)
  /// The idle time after which a connection with calls in flight is pinged. Members disconnect
  /// clients that ping more often than every 5 seconds; the interval then doubles.
  public var keepaliveInterval: Duration = .seconds(10)
  /// The time to wait for a ping's acknowledgement before the connection is closed.
  public var keepaliveTimeout: Duration = .seconds(5)
  /// The time after which calls and streams leave a member that does not respond or has no leader, provided that another
  /// member responds. Its writes in flight end with an unknown outcome. Nil leaves this to the keepalive pings.
  ///
  /// A connection with calls in flight gets a health check after a third of this time in silence. If no other endpoint passes
  /// one, as with a single address, the client dials again, which takes about twice this time.
  public var stallTimeout: Duration? = .milliseconds(1500)
  /// How often `Client.syncMembers` is called; nil never.
  public var memberSyncInterval: Duration?
  /// The pause before a call is retried when no endpoint has accepted it. It doubles each time up
  /// to `backoffMax`, and is randomly shortened by up to half.
  public var backoffMin: Duration = .milliseconds(25)
  public var backoffMax: Duration = .seconds(2)
  /// The maximum size of a response, in bytes.
  public var responseBytesMax = Int(Int32.max)
  /// The event loops for the connections: the program's own `MultiThreadedEventLoopGroup`, which
  /// must outlive the client; nil for SwiftNIO's shared group.
  public var eventLoopGroup: (any EventLoopGroup)?
  /// Logs endpoint failures, token renewals and lost leases, but never keys or values.
  public var logger = Logger(label: "martlet.client", factory: { _ in SwiftLogNoOpLogHandler() })
  /// The destination of the client's metrics; nil for the program's `MetricsSystem`.
  public var metricsFactory: (any MetricsFactory)?
  /// The tracer that creates a span for every call; nil for the program's `InstrumentationSystem`.
  public var tracer: (any Tracer)?
  /// For `MartletTesting`: injected faults, and a namespace for the whole client.
  package var faults: (any FaultInjector)?
  /// For the calls of tools, which send wire messages.
  package var requestBytesMax: Int?
  package var prefix: [UInt8] = []

  public init(endpoints: [String] = ["http://127.0.0.1:2379"]) {
    self.endpoints = endpoints
  }

  /// A user of the cluster. Printing or dumping it does not show the password.
  public struct Credentials: Sendable, CustomReflectable {
    public var username: String
    public var password: String
    /// A token from another issuer, which replaces the login.
    package var token: String?

    package init(token: String) {
      username = ""
      password = ""
      self.token = token
    }

    public init(username: String, password: String) {
      self.username = username
      self.password = password
    }

    public var customMirror: Mirror {
      Mirror(
        self,
        children: ["username": username, "password": "<redacted>"],
        displayStyle: .struct
      )
    }
  }

  /// Which endpoint gets the next call. One that failed is always avoided for a while.
  public enum Balancing: Sendable {
    /// Each endpoint in turn.
    case roundRobin
    /// One endpoint for as long as it responds. During that time, serializable reads never return older data than
    /// before.
    case sticky
  }

  /// TLS settings. Changed files are read again before each new connection, so a renewal needs no restart. Within
  /// seconds of a new certificate, the client also replaces its open connections; calls in flight finish normally.
  public struct TLS: Sendable, CustomReflectable {
    /// The PEM file with the authorities that sign the members' certificates; nil for the system's
    /// authorities.
    public var authoritiesFile: String?
    /// The PEM files with the client certificate and its key; nil for none.
    public var certificateFile: String?
    public var keyFile: String?
    /// The name that the members' certificates must be for, when it is not the endpoint's host.
    public var serverName: String?
    /// Accepts any server certificate, which lets a man in the middle read and change all traffic.
    public var skipsVerification = false
    /// Whether the client keeps its certificate valid in a managed Martlet cluster, by calling
    /// ``ClusterCredentials/renewCertificate(force:)`` at its start and then regularly. It logs failures.
    public var renewsCertificate = false

    /// See the properties of `ClientTLSSettings` with these names.
    package var authorities = ""
    package var identity: CertifiedKey?
    package var acceptsOtherServers = false
    /// A file that contains PEM texts, and the function that reads them from it.
    package var inlineFile:
      (path: String, read: @Sendable (inout ClientTLSSettings) throws(TLSError) -> Void)?
    /// The places of those texts in that file.
    package var inlineCertificate: PEMStorage?
    package var inlineAuthorities: PEMStorage?

    /// The names of these settings in error messages.
    package var names = Names()

    /// Names of settings, for errors that say which one to change.
    package struct Names: Sendable {
      package var authoritiesFile = "authoritiesFile"
      package var certificate = "certificateFile and keyFile"
      /// Nil when it cannot be set.
      package var serverName: String? = "serverName"
      /// See `ClientTLSNames.origin`.
      package var origin: String?

      package init() {}
    }

    public init(
      authoritiesFile: String? = nil,
      certificateFile: String? = nil,
      keyFile: String? = nil
    ) {
      self.authoritiesFile = authoritiesFile
      self.certificateFile = certificateFile
      self.keyFile = keyFile
    }

    /// Omits a private key that came as PEM text.
    public var customMirror: Mirror {
      let children: KeyValuePairs<String, Any> = [
        "authoritiesFile": authoritiesFile as Any, "certificateFile": certificateFile as Any,
        "keyFile": keyFile as Any, "configurationFile": inlineFile?.path as Any,
        "serverName": serverName as Any, "skipsVerification": skipsVerification,
        "renewsCertificate": renewsCertificate,
      ]
      return Mirror(self, children: children, displayStyle: .struct)
    }

    var settings: ClientTLSSettings {
      var settings = ClientTLSSettings()
      settings.authoritiesFile = authoritiesFile ?? ""
      settings.certificateFile = certificateFile ?? ""
      settings.keyFile = keyFile ?? ""
      settings.authorities = authorities
      settings.identity = identity
      settings.acceptsOtherServers = acceptsOtherServers
      settings.serverName = serverName ?? ""
      settings.skipsVerification = skipsVerification
      settings.names.authoritiesFile = names.authoritiesFile
      settings.names.certificate = names.certificate
      settings.names.serverName = names.serverName
      settings.names.origin = names.origin
      settings.names.expectsClientPort = true
      return settings
    }
  }
}
