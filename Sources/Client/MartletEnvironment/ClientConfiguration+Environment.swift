public import MartletClient
import MartletFlags

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

extension ClientConfiguration {
  /// The configuration with which martletctl would connect: the `ETCDCTL_*` variables, and then the file in
  /// `ETCDCTL_CONFIG` or martletctl's default file. Timeouts that neither sets keep the library's defaults.
  ///
  ///     let client = try await Client(.fromEnvironment())
  ///
  /// `environment` is nil for that of the process. Throws `invalidArgument` for invalid settings, and for protection that
  /// would have no effect, such as a certificate with an `http://` endpoint. Throws `unavailable` if SRV discovery fails.
  public static func fromEnvironment(
    _ environment: [String: String]? = nil
  ) async throws(ClientError) -> ClientConfiguration {
    let variables: [String: String] = environment ?? ProcessInfo.processInfo.environment
    return try await ClientConfiguration(
      readingFiles { () throws(ClientError) in try ToolSettings(environment: variables) }
    )
  }

  /// The configuration in a file of martletctl, such as the one that `martlet init` writes. Variables have no effect.
  /// A client reads its certificates from the file again when it changes. Throws as `fromEnvironment` does.
  public init(file: String) async throws(ClientError) {
    try await self.init(readingFiles { () throws(ClientError) in try ToolSettings(file: file) })
  }

  private init(_ settings: ToolSettings) async throws(ClientError) {
    self.init()
    credentials = try settings.credentials()
    tls = try readingFiles { () throws(ClientError) in try settings.tls() }
    deadline = try settings.timeout("command-timeout") ?? deadline
    connectTimeout = try settings.timeout("dial-timeout") ?? connectTimeout
    keepaliveTimeout = try settings.timeout("keepalive-timeout") ?? keepaliveTimeout
    // As in etcdctl, because members disconnect clients that ping too often.
    keepaliveInterval = max(settings.values.duration("keepalive-time"), keepaliveInterval)
    endpoints = try await settings.endpoints()
    // Only a setting that skips the verification can be left here, and it asks for no protection.
    if endpoints.allSatisfy(Self.isUnencrypted) { tls = nil }
  }
}
