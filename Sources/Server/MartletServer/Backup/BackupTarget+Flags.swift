import Glibc
import MartletArchiver
import MartletConfiguration
import MartletObjectStore

extension BackupTarget {
  /// Reads the keys and the credentials, but makes no request. Nil if `source`, the member's flags with or
  /// without the cluster's settings, has no backup URL.
  init?(
    _ configuration: ResolvedConfiguration,
    using source: ServerConfiguration
  ) throws(ConfigurationError) {
    guard !source.backupURL.isEmpty else { return nil }
    let location: ObjectStoreURL
    let store: any ObjectStore
    let keys: BackupKeyFiles
    do {
      location = try ObjectStoreURL(source.backupURL)
      store = try location.open(allowsInstanceRole: source.backupUsesInstanceRole) {
        getenv($0).map { String(cString: $0) }
      }
    } catch {
      throw .invalid("--backup-url: \(error).")
    }
    do {
      keys = try BackupKeyFiles(
        configuration.backupKeyrings,
        memberKeyring: configuration.keyring,
        dataDirectory: configuration.dataDirectoryPath
      )
    } catch {
      throw .invalid("cannot read the backup's key: \(error).")
    }
    self.init(
      store,
      at: location,
      keys: keys,
      retention: source.backupRetention,
      uploadInterval: source.backupUploadInterval,
      verifyInterval: source.backupVerifyInterval,
      bufferBytes: source.effectiveBackupBufferBytes
    )
  }
}

extension ResolvedConfiguration {
  /// Throws if a start would fail at the files that the backup's flags name.
  func checkBackupFiles() throws { _ = try BackupTarget(self, using: source) }
}
