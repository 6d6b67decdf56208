import MartletBase
import MartletConversion
import MartletCrypto
package import MartletEtcdFiles
import MartletFiles
import MartletMVCC
package import MartletMemberFiles
import MartletStorage

/// The result of `HashKV` for a store that no server has open.
package struct OfflineHash: Sendable {
  package var hash: UInt32
  package var hashRevision: Int64
  package var compactRevision: Int64

  /// The hash of the history up to `revision`, or up to the newest one when that is 0. It equals the
  /// result of a server's `HashKV` for the same data. Throws `MigrationError.flags` when the revision
  /// has been compacted or does not exist yet.
  package init(of store: OfflineStore, revision: Int64) throws {
    let opened = try store.open()
    do throws(StoreError) {
      let found = try opened.hashKV(revision: Revision(revision), reader: opened.makeReader())
      hash = found.hash
      hashRevision = found.hashRevision.rawValue
      compactRevision = found.compactRevision.rawValue
    } catch {
      throw MigrationError(error, revision: revision, of: store)
    }
  }
}

extension MigrationError {
  init(_ error: StoreError, revision: Int64, of store: OfflineStore) {
    let state = store.summary.state
    switch error {
    case .compacted:
      self = .flags(
        "revision \(revision) has been compacted; the compact revision is \(state.compacted)"
      )
    case .futureRevision:
      self = .flags(
        "revision \(revision) is a future revision; the current revision is \(state.current)"
      )
    default:
      self = .file(path: store.path, reason: "damaged: a stored key-value pair cannot be decoded")
    }
  }
}

extension OfflineStore {
  /// Opens the store for reading and builds its index, which needs as much memory as in the server.
  func open() throws(StorageError) -> Store {
    try Store(storage: TieredStorage(over: base))
  }
}

/// Rewrites the database file of a data directory without its unused space.
package struct OfflineDefragmentation: Sendable {
  /// The sizes of the file in bytes, before and after.
  package var bytesBefore: Int
  package var bytesAfter: Int

  /// Throws `DataDirectoryError.inUse` when a server uses the directory. If the process is interrupted,
  /// either the old file or the complete new one remains.
  package init(
    dataDirectory path: String,
    keyring: Keyring? = nil,
    _ report: @escaping ProgressReport
  ) throws {
    let directory = try OfflineDirectory.open(path)
    defer { directory.close() }
    let key = try directory.readDataKey(with: keyring)
    // An operator who passes a key expects that no unencrypted copy is written.
    if keyring != nil, key == nil { throw DataDirectoryError.notEncrypted(path) }
    // Opening a file that was truncated to nothing would create an empty store.
    try LMDBStorage.check(copyAt: directory.databaseFile)
    bytesBefore = try OpenFile(reading: directory.databaseFile).size()
    var conversion = try DirectoryConversion(directory, StoreEncoding(key: key))
    let isOld: Bool = conversion.oldStoreVersion != nil
    try conversion.run(forwarding(to: report))
    let base = try LMDBStorage(path: directory.databaseFile, key: key)
    defer { base.close() }
    // A converted file has no unused space.
    if !isOld { try base.defragment() }
    bytesAfter = base.bytesOnDisk
  }
}
