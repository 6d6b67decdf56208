import MartletBase
package import MartletCrypto
package import MartletObjectStore
import MartletRaft
package import MartletReplica
import MartletStorage

/// A store that was built from a base snapshot.
package struct LoadedBase: Sendable {
  package let snapshot: ReceivedSnapshot
  package let description: ObjectDescription
  package let isEncrypted: Bool

  /// Verifies `base` and builds its store in `file`, which must be empty. The caller syncs and closes the file.
  /// `progress` gets the stored bytes read so far, and may throw to cancel. See `SnapshotBuilder` for `hasMemory`.
  ///
  /// Throws `BackupError`, `ObjectStoreError`, or `StorageError` if the file cannot be written.
  package init(
    _ base: BackupObject,
    from store: any ObjectStore,
    keys: [SecretKey],
    into file: any ReplayStorage,
    hasMemory: @escaping () -> Bool = { true },
    progress: (_ storedBytes: Int) throws -> Void
  ) throws {
    let prefetcher = try ObjectPrefetcher([base], from: store, keys: keys, memory: file.memory)
    func next() throws -> ObjectPrefetcher.Piece {
      try progress(prefetcher.storedBytes)
      return try prefetcher.next { try progress(prefetcher.storedBytes) }
    }
    guard case .description(let description, let isEncrypted) = try next() else {
      throw BackupError.damaged(object: base.name, reason: "it has no description")
    }
    let end = description.end
    let builder = SnapshotBuilder(
      into: file,
      at: file.path,
      announced: LogMark(index: end.index, term: end.term, confState: ConfState()),
      isMembershipAnnounced: false,
      clusterID: description.clusterID,
      hasMemory: hasMemory
    )
    do {
      var parser = RecordParser()
      while case .records(let records) = try next() {
        try records.withUnsafeBytes { try parser.parse($0) { try builder.take($0) } }
      }
      try parser.finish()
      snapshot = try builder.finish()
    } catch {
      throw Self.cause(of: error, in: base)
    }
    guard try StreamPosition(metadata: { try file.metadata($0) }) == end else {
      throw BackupError.damaged(object: base.name, reason: "its state differs from its description")
    }
    self.description = description
    self.isEncrypted = isEncrypted
  }

  /// Tells invalid records from failures of the local file.
  private static func cause(of error: any Error, in base: BackupObject) -> any Error {
    if case SnapshotBuilder.Failure.storage(let failure) = error {
      guard case .corrupt(_, let reason) = failure else { return failure }
      return BackupError.damaged(object: base.name, reason: reason)
    }
    guard error is SnapshotBuilder.Failure || error is RecordParser.ValidationError else {
      return error
    }
    return BackupError.damaged(object: base.name, reason: "\(error)")
  }
}
