import MartletAuth
import MartletBase
import MartletBoltFile
import MartletMVCC
package import MartletStorage
import MartletThreads

/// The content of a Martlet store as etcd's database, made from the first byte to the last while the store is read.
///
/// It has all stored revisions unchanged, the compacted revision, leases, users, roles, and the members. Alarms and a
/// downgrade in progress are left out, because they concern members that a restore replaces. The schema is that of etcd
/// 3.5, which 3.4 and 3.6 take as well.
///
/// It is what the store had committed when the object was made: a read transaction, with the consequences that
/// `LMDBExport` describes, which ends with the object.
package final class EtcdDatabase: @unchecked Sendable {
  /// Owned for the duration of a call: any thread may use the object, but only one at a time.
  private let confinement = ThreadConfinement()
  private let content: DatabaseContent
  private var pass: DatabasePass
  /// The length in bytes.
  package let sizeBytes: Int
  /// The number of stored revisions.
  package let revisionCount: Int
  package var revision: Int64 { content.state.current }
  /// Whether the store has cancelled the read transaction.
  package var isCancelled: Bool { content.export.isCancelled }
  package var leaseCount: Int { content.leases.count }
  package var userCount: Int { content.auth.users.count }
  package var roleCount: Int { content.auth.roles.count }

  /// Goes through the whole store to learn how long the database will be. From time to time it calls `note` with the
  /// bytes of the pairs so far, and ends with the error that this throws.
  ///
  /// `path` is only used in errors. Throws `MigrationError`, `StorageError` or `BoltError`.
  package init(
    of storage: LMDBStorage,
    path: String,
    origin: SnapshotOrigin? = nil,
    note: (_ pairBytes: Int) throws -> Void = { _ in }
  ) throws {
    let export = try LMDBExport(of: storage, as: .clientSnapshot, readsLengths: true)
    do {
      content = try DatabaseContent(of: export, path: path, origin: origin)
      var measuring = DatabasePass(content, BoltWriter())
      while measuring.layout == nil {
        try measuring.advance(bytesWanted: .max)
        try note(measuring.pairBytes)
      }
      guard let layout = measuring.layout else { preconditionFailure("the pass has ended") }
      sizeBytes = layout.sizeBytes
      revisionCount = measuring.revisionCount
      pass = DatabasePass(content, BoltWriter(layout))
    } catch {
      export.end()
      throw error
    }
  }

  deinit {
    content.export.end()
  }

  /// Calls `body` with the next `bytesMax` bytes, or with all that remain. Returns false at the
  /// end, without a call.
  ///
  /// Throws `StorageError`, which is `cancelled` when the store had to reopen its file.
  package func next(
    _ bytesMax: Int,
    _ body: (UnsafeRawBufferPointer) -> Void
  ) throws -> Bool {
    confinement.assertOwner()
    defer { confinement.handOver() }
    while pass.writer.readyBytes < bytesMax, pass.layout == nil {
      try pass.advance(bytesWanted: bytesMax)
    }
    guard pass.writer.readyBytes > 0 else { return false }
    pass.writer.take(bytesMax, body)
    return true
  }
}
