import Glibc
import Logging
import MartletArchiver
import MartletConfiguration
import MartletFiles
import MartletTelemetry

// Opens what the settings name. These calls block. A path from the cluster is checked first, with its links resolved.
extension EffectiveSettings {
  /// Nil if there is no backup. Makes no request to a bucket.
  func openBackupTarget(_ own: ResolvedConfiguration) throws -> BackupTarget? {
    if self[.backupURL].source == .setting, let directory = configuration.backupDirectory {
      try checkDestination(of: directory)
    }
    return try BackupTarget(own, using: configuration)
  }

  /// Nil if there is no audit log. Its thread is not started.
  func openAuditLog(logger: Logger) throws -> AuditLog? {
    guard let settings = AuditSettings(configuration) else { return nil }
    if self[.auditLog].source == .setting {
      if self[.auditLog].text.hasPrefix("/") {
        try checkDestination(of: settings.path)
      } else {
        mkdir(SettingPaths(configuration).auditDirectory, 0o750)
      }
      var status = stat()
      guard stat(settings.path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
        throw ConfigurationError.invalid("\(settings.path) is not a regular file")
      }
      // A torn write can leave a line feed or zeros at the beginning.
      if let first = (try? Files.read(settings.path, bytesMax: 1))?.first,
        !"{\n\0".utf8.contains(first)
      {
        throw ConfigurationError.invalid("\(settings.path) exists, and is not an audit log")
      }
    }
    return try AuditLog(settings, logger: logger)
  }

  private func checkDestination(of path: String) throws(ConfigurationError) {
    try SettingPaths(configuration).checkDestination(
      of: path,
      resolve: { path in
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
      },
      isTaken: Files.isTaken
    )
  }
}
