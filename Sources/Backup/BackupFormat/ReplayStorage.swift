import Glibc
package import MartletStorage

/// A store into which a base snapshot is loaded, and segments are replayed.
package protocol ReplayStorage: RevisionStorage {
  var path: String { get }

  /// Ends the use of the store, and removes it unless `keepsFile`.
  func close(keepsFile: Bool)
}

extension LMDBStorage: ReplayStorage {
  package func close(keepsFile: Bool) {
    close()
    guard !keepsFile else { return }
    for suffix in ["", ".owner", "-lock"] { unlink(path + suffix) }
  }
}
