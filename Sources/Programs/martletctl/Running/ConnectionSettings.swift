import Glibc
import Logging
import MartletClient
import MartletCredentials
import MartletFiles
import MartletHealth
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
  /// The configuration file from which PEM texts may have come.
  var inlineFile: String?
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
  /// What the TLS flags begin with, for error messages.
  var flagPrefix = "--"

  /// A flag that would have no effect on an unencrypted connection.
  private var flagRequiringTLS: String? {
    if !authoritiesFile.isEmpty { return "\(flagPrefix)cacert" }
    if !certificateFile.isEmpty { return "\(flagPrefix)cert" }
    if !serverName.isEmpty { return "--insecure-discovery=false" }
    return mayBePlain ? nil : "\(flagPrefix)insecure-transport=false"
  }

  /// Makes the client. Throws `Failure` with etcdctl's wording, for example when a file is missing.
  func client() throws -> Client {
    if certificateFile.isEmpty != keyFile.isEmpty {
      let key: String = AdminConfig.isInline(keyFile) ? "(not shown)" : keyFile
      throw Failure.badArguments(
        "KeyFile and CertFile must both be present[key: \(key), cert: \(certificateFile)]"
      )
    }
    for file in [certificateFile, keyFile, authoritiesFile]
    where !file.isEmpty && !AdminConfig.isInline(file) {
      guard access(file, R_OK) == 0 else {
        throw Failure.badArguments("open \(file): \(SystemError.text(errno))")
      }
    }
    var configuration = ClientConfiguration(endpoints: endpoints)
    if let flag = flagRequiringTLS,
      let plain = endpoints.first(where: ClientConfiguration.isUnencrypted)
    {
      let origin: String =
        inlineFile.map { "; --config= ignores the configuration file \($0)" } ?? ""
      throw Failure.badArguments(
        "\(flag) requires TLS, but the endpoint \(plain) is unencrypted. Use https://, or remove the "
          + "flag or its variable\(origin)"
      )
    }
    // Skipping the verification asks for no protection.
    let usesTLS: Bool =
      flagRequiringTLS != nil
      || (skipsVerification && !endpoints.allSatisfy(ClientConfiguration.isUnencrypted))
    if usesTLS { configuration.tls = try tls() }
    configuration.credentials = credentials
    configuration.deadline = deadline
    configuration.connectTimeout = connectTimeout
    configuration.keepaliveInterval = keepaliveInterval
    configuration.keepaliveTimeout = keepaliveTimeout
    if responseBytesMax > 0 { configuration.responseBytesMax = responseBytesMax }
    if requestBytesMax > 0 { configuration.requestBytesMax = requestBytesMax }
    configuration.logger = Logger(label: "martletctl") { StreamLogHandler.standardError(label: $0) }
    configuration.logger.logLevel = isDebugging ? .trace : .error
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
      if !acceptsOtherServers { Self.warnOfExpiry(identity.summary) }
      tls.identity = identity
    } else {
      tls.certificateFile = certificateFile
      tls.keyFile = keyFile
    }
    if let file = inlineFile { followRenewals(in: file, &tls) }
    tls.acceptsOtherServers = acceptsOtherServers
    tls.serverName = serverName
    tls.skipsVerification = skipsVerification
    tls.names.authoritiesFile = "the \(flagPrefix)cacert file"
    tls.names.certificate = "\(flagPrefix)cert and \(flagPrefix)key"
    tls.names.serverName = nil
    tls.names.origin = configFile.map { "the configuration file \($0); --config= ignores it" }
    return tls
  }

  /// Lets a command that runs for months read the file's PEM texts again, except those that a flag has replaced.
  private func followRenewals(in file: String, _ tls: inout ClientConfiguration.TLS) {
    // A pipe cannot be read twice.
    guard !Files.isSpecial(file), let config = try? AdminConfig(reading: file) else { return }
    let texts: [String: String] = ["cacert": authoritiesFile, "cert": certificateFile]
    let flags: [String] = texts.filter { AdminConfig.isInline($1) && config[$0] == $1 }.map(\.key)
    guard !flags.isEmpty else { return }
    let read: @Sendable (inout ClientTLSSettings) throws(TLSError) -> Void = {
      settings throws(TLSError) in try AdminConfig.reload(flags, from: file, into: &settings)
    }
    tls.inlineFile = (file, read)
    if flags.contains("cert") { tls.inlineCertificate = AdminConfig.storage(of: "cert", in: file) }
    if flags.contains("cacert") {
      tls.inlineAuthorities = AdminConfig.storage(of: "cacert", in: file)
    }
  }

  /// Only the original of the administrator's file is renewed, so the owner of a copy needs notice.
  private static func warnOfExpiry(_ summary: CertificateSummary) {
    let own = ClientCertificate(file: "", summary)
    guard let problem = Problem(own: own, isManaged: nil, now: Int64(WallClock.seconds())),
      let step = problem.steps.first
    else { return }
    Streams.warn("Warning: \(problem.summary). \(step.text) \(step.command ?? "")")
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
