import Glibc
import Logging
import MartletClient

/// The settings of a client, from the global flags or from the `--dest-` flags of `make-mirror`.
struct ConnectionSettings {
  var endpoints: [String] = []
  var authoritiesFile = ""
  var certificateFile = ""
  var keyFile = ""
  /// The name that the servers' certificates must have. When it is empty, each must have the host name
  /// of its endpoint.
  var serverName = ""
  var skipsVerification = false
  /// Whether connections to endpoints without a scheme may be unencrypted.
  var mayBePlain = true
  var credentials: ClientConfiguration.Credentials?
  /// The time limit of one call.
  var deadline = Duration.seconds(5)
  var connectTimeout = Duration.seconds(2)
  var keepaliveInterval = Duration.seconds(10)
  var keepaliveTimeout = Duration.seconds(6)
  var isDebugging = false

  /// Makes the client. Throws `Failure` with etcdctl's wording, for example when a file is missing.
  func client() throws -> Client {
    if certificateFile.isEmpty != keyFile.isEmpty {
      throw Failure.badArguments(
        "KeyFile and CertFile must both be present[key: \(keyFile), cert: \(certificateFile)]"
      )
    }
    for file in [certificateFile, keyFile, authoritiesFile] where !file.isEmpty {
      guard access(file, R_OK) == 0 else {
        throw Failure.badArguments("open \(file): \(SystemError.text(errno))")
      }
    }
    var configuration = ClientConfiguration(endpoints: endpoints)
    let usesTLS =
      !authoritiesFile.isEmpty || !certificateFile.isEmpty || skipsVerification || !mayBePlain
    if usesTLS {
      var tls = ClientConfiguration.TLS(
        authoritiesFile: authoritiesFile,
        certificateFile: certificateFile,
        keyFile: keyFile
      )
      tls.serverName = serverName
      tls.skipsVerification = skipsVerification
      tls.names.authoritiesFile = "the --cacert file"
      tls.names.certificate = "--cert and --key"
      tls.names.serverName = nil
      configuration.tls = tls
    }
    configuration.credentials = credentials
    configuration.deadline = deadline
    configuration.connectTimeout = connectTimeout
    configuration.keepaliveInterval = keepaliveInterval
    configuration.keepaliveTimeout = keepaliveTimeout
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
}

/// Error messages for `errno` values, with Go's wording.
enum SystemError {
  static func text(_ number: Int32) -> String { lowercased(String(cString: strerror(number))) }

  /// The text with a lower-case first letter.
  static func lowercased(_ text: String) -> String {
    text.prefix(1).lowercased() + text.dropFirst()
  }
}
