package import Logging
package import NIOCore

/// The TLS of connections that a member makes over its whole life: as `ClientTLS`, with files that may
/// change at any time. New connections use what the last look found; files that are no good change
/// nothing.
///
/// Thread-safe.
package final class ReloadingClientTLS: Sendable {
  package let settings: ClientTLSSettings
  private let logger: Logger
  private let files: ReloadedFiles<ClientTLS>

  /// Reads the files. Throws if they are invalid.
  package init(_ settings: ClientTLSSettings, logger: Logger) throws(TLSError) {
    self.settings = settings
    self.logger = logger
    let paths = [settings.authoritiesFile, settings.certificateFile, settings.keyFile]
    files = try ReloadedFiles(paths) { () throws(TLSError) in try ClientTLS(settings) }
  }

  /// The Common Name of the client certificate; nil when there is none.
  package var commonName: String? { files.value.commonName }

  package var certificates: CertificatesInUse { files.value.certificates }

  /// Presents `renewed` on new connections instead of the certificate in the files.
  package func present(_ renewed: CertifiedKey) throws(TLSError) {
    try files.amend { base throws(TLSError) in try base.presenting(renewed) }
  }

  /// See `ReloadedFiles.reloadIfChanged`.
  @discardableResult
  package func reloadIfChanged() -> ServerTLS.Reload {
    files.reloadIfChanged(
      logger,
      onFailure: "failed to reload the TLS files for outgoing connections; keeping the old ones"
    )
  }

  /// Looks at the files over and over, until the task is cancelled.
  package func watchFiles() async {
    while (try? await Task.sleep(for: ServerTLS.checkInterval)) != nil { reloadIfChanged() }
  }

  /// See `ClientTLS.install`.
  package func install(on channel: any Channel, host: String) throws {
    try files.value.install(on: channel, host: host)
  }
}
