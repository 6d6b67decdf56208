import Glibc
import MartletCrypto
import MartletEtcdFiles
import MartletFiles
import MartletStorage

/// A private directory for temporary stores, which is removed with the object.
final class ScratchDirectory {
  private let path: String
  /// Exists only in memory, so that the files are unreadable if the process is killed.
  let key: SecretKey?
  private var storeCount = 0

  /// Without `parent`, it uses `TMPDIR` or /var/tmp, because /tmp is often small or in memory.
  init(in parent: String?, isEncrypted: Bool) throws(TemporarySpace.Failure) {
    path = try TemporarySpace(parent, fallback: "/var/tmp", setting: "--temp-dir")
      .createDirectory(prefix: "martletutl-\(getpid())-")
    key = isEncrypted ? .random() : nil
  }

  deinit { remove() }

  /// Removes the files. Stores that are open stay readable.
  func remove() { Files.removeTree(path) }

  func explainingFullDisk<Value>(_ body: () throws -> Value) throws -> Value {
    do {
      return try body()
    } catch StorageError.diskFull {
      throw MigrationError.file(
        path: Files.parent(of: path),
        reason: "no space left for a temporary store; select another directory with --temp-dir"
      )
    }
  }

  /// Creates a store that never waits for the disk.
  func makeStore() throws(StorageError) -> LMDBStorage {
    var options = LMDBStorage.Options.forReplay(key: key)
    options.disk.beginWriting = { _, _ in 0 }
    options.disk.awaitWriting = { _, _ in 0 }
    return try LMDBStorage(path: newStorePath(), options: options)
  }

  func newStorePath() -> String {
    storeCount += 1
    return "\(path)/store-\(storeCount).mdb"
  }
}

extension LMDBStorage.Options {
  /// For a file whose commits are not synced.
  static func forReplay(key: SecretKey?) -> Self {
    var options = Self()
    options.encoding = StoreEncoding(key: key)
    options.syncsCommits = false
    options.cacheBytes = 8 << 20
    return options
  }
}
