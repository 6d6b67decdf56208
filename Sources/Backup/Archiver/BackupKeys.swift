package import MartletCrypto

/// The keys of the backup. An operator may replace them while the member runs.
package protocol BackupKeys: Sendable {
  /// The keys that a restore would use now. The first one encrypts.
  var current: [SecretKey] { get }
  /// These, and the earlier ones.
  var known: [SecretKey] { get }

  /// Reads the keys again. Returns why they may lack the one that the operator intends; nil if they have it.
  /// `isRotated` is `ArchiveHost.isRotated`.
  func reload(isRotated: (SecretKey) -> Bool) -> String?
}

/// The backup is encrypted, and this member has no key.
struct MissingBackupKey: Error, CustomStringConvertible {
  var description: String {
    "the backup is encrypted, and this member has neither --encryption-key-file nor --backup-key-file"
  }
}
