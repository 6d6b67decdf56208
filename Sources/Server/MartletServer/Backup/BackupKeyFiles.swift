import MartletArchiver
import MartletCrypto
import MartletMemberFiles

/// The key files of the backup.
struct BackupKeyFiles: BackupKeys {
  /// The first one encrypts.
  private let keyrings: [Keyring]
  /// Whether the first one also has the key of the data directory.
  private let isMemberKey: Bool
  /// The member's keys before rotations that this process has not seen.
  private let formerKeys: [SecretKey]

  /// Reads the files.
  init(
    _ keyrings: [Keyring],
    memberKeyring: Keyring?,
    dataDirectory: String
  ) throws(DataDirectoryError) {
    for keyring in keyrings { _ = try keyring.keyFile() }
    self.keyrings = keyrings
    isMemberKey = memberKeyring != nil && keyrings.first === memberKeyring
    let memberKey: SecretKey? = memberKeyring?.knownKeys.first
    formerKeys = memberKey.map { DataDirectory.formerKeys(path: dataDirectory, before: $0) } ?? []
  }

  var current: [SecretKey] { keyrings.compactMap(\.knownKeys.first) }

  var known: [SecretKey] { keyrings.flatMap(\.knownKeys) + formerKeys }

  func reload(isRotated: (SecretKey) -> Bool) -> String? {
    var problem: String?
    for keyring in keyrings {
      do {
        try keyring.reload()
      } catch {
        problem = problem ?? "\(error)"
      }
    }
    guard problem == nil, isMemberKey, let key = current.first, isRotated(key)
    else { return problem }
    return "the data directory was rotated to a key that is not in \(keyrings[0].path)"
  }
}
