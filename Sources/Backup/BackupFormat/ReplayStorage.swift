import Glibc
package import MartletReplica
package import MartletStorage

/// A store into which a base snapshot is loaded, and segments are replayed.
package protocol ReplayStorage: RevisionStorage {
  var path: String { get }

  /// Gives the empty store the format that a cluster at `level` uses.
  func prepareFormat(for level: FeatureLevel) throws(StorageError)
  /// Ends the use of the store, and removes it unless `keepsFile`.
  func close(keepsFile: Bool)
}

extension LMDBStorage: ReplayStorage {
  package func prepareFormat(for level: FeatureLevel) throws(StorageError) {
    requireFormat(of: level)
    if needsConversion { try defragment() }
  }

  package func close(keepsFile: Bool) {
    close()
    guard !keepsFile else { return }
    for suffix in ["", ".owner", "-lock"] { unlink(path + suffix) }
  }
}
