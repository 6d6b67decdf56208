package import MartletCrypto
import MartletFiles

// The member's data key, which encrypts its store and its log. `FORMAT.md` has the rules.
extension DataDirectory {
  /// The path of the file with the wrapped data key.
  package var dataKeyFile: String { StateFile.dataKey.path(in: path) }

  /// Returns the data key without changing a file; nil if nothing in the directory needs one.
  ///
  /// Throws `keyFile`, `keyRequired` or `wrongKey`, which are the operator's to correct, or `dataKeyMissing` or
  /// `dataKeyDamaged`, which are damage. Without a keyring it never reports damage of the key.
  package func readDataKey(with keyring: Keyring?) throws(DataDirectoryError) -> SecretKey? {
    _ = try keyring?.keyFile()
    // A wrong key is found before a damaged identity is rewritten.
    let identity: DirectoryIdentity? = (try? currentIdentity()) ?? self.identity
    // A file without an identity and without records is of a first start that was interrupted.
    if identity == nil, try !hasRecords(), !hasSetAsideFiles { return nil }
    guard identity?.isEncrypted == true || Files.isTaken(dataKeyFile) else { return nil }
    guard let keyring else { throw .keyRequired(path) }
    do {
      return try keyring.unwrap(WrappedKey.read(dataKeyFile), of: path)
    } catch {
      guard error.isDamage else { throw error }
      if let known = keyring.dataKey { return known }
      if try hasRecords() { throw error }
      return nil
    }
  }

  /// Returns the key to write the store and the log with, which is `dataKey` from now on; nil without a keyring.
  ///
  /// Creates the key if the directory has none, or if the old one is lost and the store and the log have been removed.
  /// When this returns, the key is durable, and the identity says that the directory is encrypted. Throws like
  /// `readDataKey`, and has then changed no file.
  @discardableResult
  package func prepareDataKey(with keyring: Keyring?) throws(DataDirectoryError) -> SecretKey? {
    let found = try readDataKey(with: keyring)
    guard let keyring else {
      try removeUnusedDataKey()
      return nil
    }
    let key = found ?? .random()
    try store(key, keyring)
    keyring.dataKey = key
    self.keyring = keyring
    try markEncrypted()
    return key
  }

  /// The key that `prepareDataKey` returned.
  package var dataKey: SecretKey? { keyring?.dataKey }

  /// Whether the data key is now wrapped with another key than `key`. False if its file cannot be read.
  package func isRotated(from key: SecretKey) -> Bool {
    (try? WrappedKey.read(dataKeyFile)).map { $0.unwrapped(by: key) == nil } ?? false
  }

  /// Reads the operator's key file again, and returns why it no longer opens this directory. Nil if it does, if the
  /// directory is not encrypted, or if the file is a pipe.
  package func keyFileFailure() -> String? {
    guard let keyring, (try? keyring.keyFile())?.isRegular == true else { return nil }
    do {
      try keyring.reload()
    } catch {
      return "\(error)"
    }
    guard let key = keyring.knownKeys.first, isRotated(from: key) else { return nil }
    return "the key of the data directory is not in \(keyring.path)"
  }

  /// Checks the file of the data key while the member runs, and rewrites it if it is damaged. Returns whether it did.
  @discardableResult
  package func repairDataKeyFile() throws(DataDirectoryError) -> Bool {
    guard let keyring, let key = keyring.dataKey else { return false }
    return try store(key, keyring)
  }

  /// Removes the data key of a directory that never got an identity.
  package func removeUnusedDataKey() throws(DataDirectoryError) {
    guard Files.isTaken(dataKeyFile), try currentIdentity() == nil, try !hasRecords(),
      !hasSetAsideFiles
    else { return }
    try DataDirectoryError.wrapping(Files.remove(dataKeyFile))
  }

  /// Makes the file hold `key` twice. Returns whether it had to be written.
  @discardableResult
  private func store(_ key: SecretKey, _ keyring: Keyring) throws(DataDirectoryError) -> Bool {
    try WrappedKey.exclusively(dataKeyFile) { () throws(DataDirectoryError) in
      do throws(DataDirectoryError) {
        let wrapped = try WrappedKey.read(dataKeyFile)
        if wrapped.contains(key) {
          // One copy is enough to run with, so a full disk must not prevent the start.
          return wrapped.needsRepair && (try? wrapped.write(to: dataKeyFile)) != nil
        }
      } catch {
        guard error.isDamage else { throw error }
      }
      try keyring.wrap(key).write(to: dataKeyFile)
      return true
    }
  }

  /// Such files need the data key if they are put back.
  private var hasSetAsideFiles: Bool {
    ((try? Files.list(databasePath)) ?? []).contains { $0.hasPrefix(Self.setAsideName) }
  }

  /// Whether there is a store or a segment of the log.
  private func hasRecords() throws(DataDirectoryError) -> Bool {
    if Files.isTaken(databaseFile) { return true }
    guard Files.exists(logPath) else { return false }
    return try DataDirectoryError.wrapping(Files.list(logPath))
      .contains { $0.hasSuffix(".log") && $0.dropLast(4).allSatisfy(\.isHexDigit) }
  }

  /// Wraps the data key of the directory at `path` with another key, atomically. The member may be running. Returns
  /// false if that key wraps it already.
  package static func rotateKey(
    path: String,
    from old: KeyFile,
    to new: KeyFile
  ) throws(DataDirectoryError) -> Bool {
    guard old.key.bytes != new.key.bytes else {
      throw .keyFile(new.path, reason: "it has the same key as \(old.path)")
    }
    let identity = try identity(at: path)
    let file = StateFile.dataKey.path(in: path)
    guard identity?.isEncrypted == true || Files.isTaken(file) else { throw .notEncrypted(path) }
    return try WrappedKey.exclusively(file) { () throws(DataDirectoryError) in
      let wrapped = try WrappedKey.read(file)
      if wrapped.unwrapped(by: new.key) != nil {
        // The earlier attempt may have ended before its rename was durable.
        try DataDirectoryError.wrapping(Files.syncDirectory(Files.parent(of: file)))
        return false
      }
      guard let key = wrapped.unwrapped(by: old.key) else {
        throw .wrongKey(path, keyFile: old.path)
      }
      try WrappedKey(old.key, by: new.key).write(to: formerKeyFile(in: path, before: new.key))
      try WrappedKey(key, by: new.key).write(to: file)
      return true
    }
  }

  /// The keys that rotations have replaced on the way to `key`, which a backup may still need. The newest comes first.
  package static func formerKeys(path: String, before key: SecretKey) -> [SecretKey] {
    var keys: [SecretKey] = [key]
    while let last = keys.last,
      let former = (try? WrappedKey.read(formerKeyFile(in: path, before: last)))?.unwrapped(
        by: last
      ),
      !keys.contains(where: { $0.bytes == former.bytes })
    {
      keys.append(former)
    }
    return Array(keys.dropFirst())
  }

  private static func formerKeyFile(in path: String, before key: SecretKey) -> String {
    "\(path)/member/FORMER-KEY-\(String(key.fingerprint, radix: 16))"
  }
}
