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
    func corruption(_ what: String) -> MigrationError {
      .file(path: path, reason: "damaged: the record of \(what) does not read back")
    }
    do {
      metadata = try StoredMetadata { try base.metadata($0) }
    } catch let error as StorageError {
      throw error
    } catch {
      throw corruption("the membership")
    }
    if let bytes = try base.metadata(StoredState.key) {
      guard let decoded = StoredState(decoding: bytes) else { throw corruption("the revisions") }
      state = decoded
    } else {
      state = StoredState()
    }
    let tables: ReplicatedTables
    do {
      tables = try ReplicatedTables(
        reading: base,
        members: metadata?.members ?? MemberTable(clusterID: ClusterID(0)),
        leases: LeaseRegistry()
      )
    } catch let error as StorageError {
      throw error
    } catch {
      throw corruption("users, roles or alarms")
    }
    auth = tables.auth
    alarms = tables.alarms
    var count = 0
    try base.forEachMetadata(prefix: LeaseRegistry.keyPrefix) { _, _ in count += 1 }
    leaseCount = count
  }
}
