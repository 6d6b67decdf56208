import Glibc
import Logging
import MartletClient
import MartletCredentials
import MartletTLS

/// The settings of a client, from the global flags or from the `--dest-` flags of `make-mirror`.
struct ConnectionSettings {
  var endpoints: [String] = []
  /// Paths, or PEM texts from the configuration file.
  var authoritiesFile = ""
  var certificateFile = ""
  var keyFile = ""
  /// See `ClientTLSSettings.acceptsOtherServers`.
  var acceptsOtherServers = false
  /// The name that the servers' certificates must have. When it is empty, each must have the host name
  /// of its endpoint.
  var serverName = ""
  /// The configuration file, if the endpoints come from it.
  var configFile: String?
  var skipsVerification = false
  /// Whether connections to endpoints without a scheme may be unencrypted.
  var mayBePlain = true
  var credentials: ClientConfiguration.Credentials?
  /// The time limit of one call.
  var deadline = Duration.seconds(5)
  var connectTimeout = Duration.seconds(2)
  var keepaliveInterval = Duration.seconds(10)
  var keepaliveTimeout = Duration.seconds(6)
  /// 0 keeps the default.
  var responseBytesMax: Int = 0
  var requestBytesMax: Int = 0
  var isDebugging = false

  /// Makes the client. Throws `Failure` with etcdctl's wording, for example when a file is missing.
  func client() throws -> Client {
    if certificateFile.isEmpty != keyFile.isEmpty {
      throw Failure.badArguments(
        "KeyFile and CertFile must both be present[key: \(keyFile), cert: \(certificateFile)]"
      )
    }
    for file in [certificateFile, keyFile, authoritiesFile]
    where !file.isEmpty && !AdminConfig.isInline(file) {
      guard access(file, R_OK) == 0 else {
        throw Failure.badArguments("open \(file): \(SystemError.text(errno))")
      }
    }
    var configuration = ClientConfiguration(endpoints: endpoints)
    let usesTLS =
      !authoritiesFile.isEmpty || !certificateFile.isEmpty || skipsVerification || !mayBePlain
      || !serverName.isEmpty
    if usesTLS { configuration.tls = try tls() }
    configuration.credentials = credentials
    configuration.deadline = deadline
    configuration.connectTimeout = connectTimeout
    configuration.keepaliveInterval = keepaliveInterval
    configuration.keepaliveTimeout = keepaliveTimeout
    if responseBytesMax > 0 { configuration.responseBytesMax = responseBytesMax }
    if requestBytesMax > 0 { configuration.requestBytesMax = requestBytesMax }
    if isDebugging {
      var logger = Logger(label: "martletctl") { StreamLogHandler.standardError(label: $0) }
      logger.logLevel = .trace
      configuration.logger = logger
    }
    do throws(ClientError) {
      return try Client(configuration)
    } catch {
      throw Failure(error, .badArguments)
    }
  }

  private func tls() throws -> ClientConfiguration.TLS {
    var tls = ClientConfiguration.TLS()
    if AdminConfig.isInline(authoritiesFile) {
      tls.authorities = authoritiesFile
    } else {
      tls.authoritiesFile = authoritiesFile
    }
    if AdminConfig.isInline(certificateFile) {
      let identity = try CertifiedKey(certificate: certificateFile, key: keyFile)
      if !acceptsOtherServers { Self.warnOfExpiry(identity.summary.notAfter) }
      tls.identity = identity
    } else {
      tls.certificateFile = certificateFile
      tls.keyFile = keyFile
    }
    tls.acceptsOtherServers = acceptsOtherServers
    tls.serverName = serverName
    tls.skipsVerification = skipsVerification
    tls.names.authoritiesFile = "the --cacert file"
    tls.names.certificate = "--cert and --key"
    tls.names.serverName = nil
    tls.names.origin = configFile.map { "the configuration file \($0); --config= ignores it" }
    return tls
  }

  /// Only the original of the administrator's file is renewed, so the owner of a copy needs notice.
  private static func warnOfExpiry(_ expires: Int) {
    let remaining = expires - WallClock.seconds()
    guard remaining < 30 * 86_400 else { return }
    Streams.warn(
      "Warning: the certificate in the configuration file \(remaining < 0 ? "expired" : "expires") "
        + "at \(WallClock.text(expires)); `martlet admin-config` on a member writes a new one"
    )
  }
}

/// Error messages for `errno` values, with Go's wording.
enum SystemError {
  static func text(_ number: Int32) -> String { lowercased(String(cString: strerror(number))) }

  /// The text with a lower-case first letter.
  static func lowercased(_ text: String) -> String {
    text.prefix(1).lowercased() + text.dropFirst()
  }
}
