package import MartletAuth
import MartletBase
import MartletLease
package import MartletMVCC
import MartletMembership
package import MartletReplica
package import MartletStorage

/// The content of a Martlet store, except for the keys.
package struct StoreSummary {
  /// Nil in a file that no member has used yet.
  package let metadata: StoredMetadata?
  package let state: StoredState
  package let auth: AuthState
  package let alarms: AlarmTable
  package let leaseCount: Int

  /// Throws `StorageError`, or `MigrationError.file` for records that cannot be decoded.
  package init(reading base: LMDBStorage, path: String) throws {
    (metadata, state) = try Self.position(path: path) { try base.metadata($0) }
    let tables: ReplicatedTables
    do {
      tables = try ReplicatedTables(
        reading: base,
        members: metadata?.members ?? MemberTable(clusterID: ClusterID(0)),
        leases: LeaseRegistry()
      )
    } catch  where !(error is StorageError) {
      throw MigrationError.undecodable("users, roles or alarms", in: path)
    }
    auth = tables.auth
    alarms = tables.alarms
    var count = 0
    try base.forEachMetadata(prefix: LeaseRegistry.keyPrefix) { _, _ in count += 1 }
    leaseCount = count
  }

  /// Decodes the applied entry, the members and the revisions from the records that `read` returns.
  static func position(
    path: String,
    _ read: (String) throws -> [UInt8]?
  ) throws -> (StoredMetadata?, StoredState) {
    let metadata: StoredMetadata?
    do {
      metadata = try StoredMetadata { try read($0) }
    } catch  where !(error is StorageError) {
      throw MigrationError.undecodable("the membership", in: path)
    }
    guard let bytes = try read(StoredState.key) else { return (metadata, StoredState()) }
    guard let state = StoredState(decoding: bytes) else {
      throw MigrationError.undecodable("the revisions", in: path)
    }
    return (metadata, state)
  }
}
