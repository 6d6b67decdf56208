public import CoreMetrics
public import Logging
package import MartletTLS
public import NIOCore
public import Tracing

/// How a `Client` reaches the cluster, and how patient it is.
public struct ClientConfiguration: Sendable {
  /// Where members are reached: `http://host:port`, `https://host:port`, `host:port` or
  /// `unix:///path`. Without a scheme, `tls` decides.
  public var endpoints: [String]
  /// What encrypted connections go by. With nil, `https` endpoints are checked against the system's
  /// authorities.
  public var tls: TLS?
  /// Who the calls are made as. The password is sent once, for a token, and again when the token
  /// has run out.
  public var credentials: Credentials?
  /// How long a call may take, its repetitions included; nil: until it ends or its task is
  /// cancelled. Calls that wait by their nature (`Locks.lock`, `Elections.campaign`) and streams do
  /// not go by it.
  public var deadline: Duration? = .seconds(10)
  /// Which of the members that answer gets the next call.
  public var balancing = Balancing.roundRobin
  /// How long it may take until an endpoint is ready for calls: the connection, its encryption and the
  /// member's first words. Nothing is asked of one that is not ready.
  public var connectTimeout: Duration = .seconds(2)
  /// After so long a silence a connection with calls under way is asked for a sign of life. Members
  /// cut off those who ask more often than every 5 seconds; then the interval doubles.
  public var keepaliveInterval: Duration = .seconds(10)
  /// How long the sign of life may take before the connection is given up.
  public var keepaliveTimeout: Duration = .seconds(5)
  /// How often the endpoints are replaced by those that the members publish; nil never.
  public var memberSyncInterval: Duration?
  /// The pause before a call is tried again when no endpoint would take it. It doubles each time
  /// up to `backoffMax`, and is cut at random by up to a half.
  public var backoffMin: Duration = .milliseconds(25)
  public var backoffMax: Duration = .seconds(2)
  /// The longest response that is taken, in bytes.
  public var responseBytesMax = Int(Int32.max)
  /// Where the connections live: those of the program's own `MultiThreadedEventLoopGroup`, which has to outlive
  /// the client; nil: the group that all of SwiftNIO shares.
  public var eventLoopGroup: (any EventLoopGroup)?
  /// Hears of endpoints that fail, tokens renewed, leases lost: nothing of keys and values.
  public var logger = Logger(label: "martlet.client", factory: { _ in SwiftLogNoOpLogHandler() })
  /// Where figures of calls go; nil: to the program's `MetricsSystem`.
  public var metricsFactory: (any MetricsFactory)?
  /// What makes a span of every call; nil: the program's `InstrumentationSystem`.
  public var tracer: (any Tracer)?

  public init(endpoints: [String] = ["http://127.0.0.1:2379"]) {
    self.endpoints = endpoints
  }

  /// A user of the cluster.
  public struct Credentials: Sendable {
    public var username: String
    public var password: String

    public init(username: String, password: String) {
      self.username = username
      self.password = password
    }
  }

  /// Which endpoint gets the next call. One that failed is left alone for a while in any case.
  public enum Balancing: Sendable {
    /// One after the other.
    case roundRobin
    /// The same, as long as it answers: serializable reads never go back in time until then.
    case sticky
  }

  /// Files and names of encrypted connections.
  public struct TLS: Sendable {
    /// PEM: who signs the members' certificates; nil: the system's authorities.
    public var authoritiesFile: String?
    /// PEM: what this client shows, and its key; nil: nothing.
    public var certificateFile: String?
    public var keyFile: String?
    /// The name that the members' certificates must be for, when it is not the endpoint's host.
    public var serverName: String?
    /// Takes any certificate: anybody in between can read and change everything.
    public var skipsVerification = false

    /// See the properties of `ClientTLSSettings` with these names.
    package var authorities = ""
    package var identity: CertifiedKey?
    package var acceptsOtherServers = false

    /// What errors call these settings.
    package var names = Names()

    /// Names of settings, for errors that say which one to change.
    package struct Names: Sendable {
      package var authoritiesFile = "authoritiesFile"
      package var certificate = "certificateFile and keyFile"
      /// Nil when it cannot be set.
      package var serverName: String? = "serverName"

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
      return settings
    }
  }
}
