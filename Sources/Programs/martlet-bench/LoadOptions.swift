import ArgumentParser
import MartletBase
import MartletClient
import MartletRPC
import MartletTLS
import MartletURLs

/// The options that all loads have.
struct LoadOptions: ParsableArguments {
  @Option(help: "Comma-separated endpoints (host:port), used round-robin for connections.")
  var endpoints = "127.0.0.1:2379"

  @Option(name: [.long, .customLong("conns")], help: "Total number of connections.")
  var connections = 1

  @Option(help: "Number of concurrent calls across all connections.")
  var clients = 1

  @Option(help: "Total number of calls.")
  var total = 10_000

  @Option(help: "Fixed rate in calls per second; 0 starts each call when the previous one ends.")
  var rate = 0

  @Option(help: "Number of threads that generate the load.")
  var threads = 1

  @Flag(help: "Print the report as one line of JSON.")
  var json = false

  @OptionGroup var tls: TLSOptions

  mutating func validate() throws {
    for (name, value) in [("connections", connections), ("clients", clients), ("total", total)]
    where value < 1 {
      throw ValidationError("--\(name) must be at least 1, but is \(value)")
    }
    guard threads >= 1, threads <= connections else {
      throw ValidationError("--threads must be from 1 to the number of connections")
    }
    guard clients >= connections else {
      throw ValidationError("--clients must be at least the number of connections")
    }
    guard rate >= 0 else { throw ValidationError("--rate must not be negative") }
    _ = try addresses()
  }

  /// The servers' addresses.
  func addresses() throws -> [RPCAddress] { try Self.addresses(endpoints) }

  static func addresses(_ endpoints: String) throws -> [RPCAddress] {
    try endpoints.split(separator: ",").map { endpoint in
      guard let url = URLParts(endpoint: String(endpoint)), url.isHTTP, !url.host.isEmpty,
        !url.hasPath,
        let port = url.port, port > 0
      else { throw ValidationError("invalid endpoint: \(URLCredentials.masked(String(endpoint)))") }
      return .host(url.host, port: port)
    }
  }
}

/// The TLS options. Connections are encrypted when one of the endpoints begins with https://, or when
/// any of these options except `key` is given.
struct TLSOptions: ParsableArguments {
  @Option(help: "CA bundle for verifying server certificates.")
  var cacert = ""

  @Option(help: "Client certificate file.")
  var cert = ""

  @Option(help: "Client key file.")
  var key = ""

  @Flag(help: "Skip the verification of server certificates.")
  var insecureSkipTlsVerify = false

  private func encrypts(_ endpoints: String) -> Bool {
    let isSecure = endpoints.split(separator: ",").contains {
      $0.lowercased().hasPrefix("https://")
    }
    return isSecure || insecureSkipTlsVerify || !cacert.isEmpty || !cert.isEmpty
  }

  /// The settings for the client library; nil when connections are not encrypted.
  func library(endpoints: String) -> ClientConfiguration.TLS? {
    guard encrypts(endpoints) else { return nil }
    var tls = ClientConfiguration.TLS(
      authoritiesFile: cacert.isEmpty ? nil : cacert,
      certificateFile: cert.isEmpty ? nil : cert,
      keyFile: key.isEmpty ? nil : key
    )
    tls.skipsVerification = insecureSkipTlsVerify
    return tls
  }

  /// Loads the certificates. Returns nil when connections are not encrypted.
  func client(endpoints: String) throws -> ClientTLS? {
    guard encrypts(endpoints) else { return nil }
    var settings = ClientTLSSettings()
    settings.authoritiesFile = cacert
    settings.certificateFile = cert
    settings.keyFile = key
    settings.skipsVerification = insecureSkipTlsVerify
    return try ClientTLS(settings)
  }
}

/// The options for the keys and values of a load.
struct KeyOptions: ParsableArguments {
  @Option(help: "Key size in bytes.")
  var keySize = 8

  @Option(help: "Value size in bytes.")
  var valSize = 8

  @Option(help: "Number of distinct keys.")
  var keySpaceSize = 1

  @Flag(help: "Use keys in sequential instead of random order.")
  var sequentialKeys = false

  @Option(help: "Seed of the random number generator.")
  var seed: UInt64 = 1

  mutating func validate() throws {
    guard keySize >= 1, keySize <= 64 << 10 else {
      throw ValidationError("--key-size must be from 1 to 65536")
    }
    guard valSize >= 0, valSize <= 16 << 20 else {
      throw ValidationError("--val-size must be from 0 to 16777216")
    }
    guard keySpaceSize >= 1 else { throw ValidationError("--key-space-size must be at least 1") }
  }
}
