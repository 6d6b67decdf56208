import Logging
import MartletTLS
import Synchronization

/// A client's certificate and authorities, which are read again when their files have changed.
final class TLSSource: Sendable {
  private let files: ReloadedFiles<ClientTLS>
  private let reloading = Mutex<Void>(())
  private let logger: Logger

  init(_ tls: ClientConfiguration.TLS, logger: Logger) throws(TLSError) {
    self.logger = logger
    let paths: [String?] = [
      tls.authoritiesFile, tls.certificateFile, tls.keyFile, tls.inlineFile?.path,
    ]
    files = try ReloadedFiles(paths.compactMap { $0 }) { () throws(TLSError) in
      var settings = tls.settings
      try tls.inlineFile?.read(&settings)
      return try ClientTLS(settings)
    }
  }

  var current: ClientTLS { files.value }

  /// Reads files, so it must not run on an event loop. Invalid files are ignored: they may be half written.
  func refresh() {
    reloading.withLock { _ in
      _ = files.reloadIfChanged(
        logger,
        onFailure: "failed to reload the TLS files; keeping the old ones"
      )
    }
  }
}
