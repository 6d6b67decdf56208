import MartletBoltFile
import MartletConversion
import MartletLease
package import MartletMemberFiles
package import MartletMembership
package import MartletReplica
import MartletStorage

/// Reads what the store of a stopped member has about its cluster, without the keys and the log.
package enum StoppedMember {
  /// The directory may be etcd's.
  package static func members(in path: String, keyring: Keyring?) throws -> [Member] {
    guard DataDirectory.belongsToEtcd(path: path) else {
      return try tables(in: path, keyring: keyring).members.members
    }
    let database: String = DataDirectory.etcdDatabase(path: path)
    return try EtcdContent(reading: BoltFile(path: database), path: database).members
  }

  /// The tables have no leases.
  package static func tables(in path: String, keyring: Keyring?) throws -> ReplicatedTables {
    let directory = try DataDirectory(path: path)
    defer { directory.close() }
    let key = try directory.readDataKey(with: keyring)
    let base = try LMDBStorage.inspectingAnyFormat(
      directory.databaseFile,
      key: key,
      isVerified: false,
      scratchIn: directory.databasePath
    ) { _, _, _ in }
    defer { base.close() }
    guard let stored = try StoredMetadata({ try base.metadata($0) }) else {
      throw MigrationError.file(path: path, reason: "the store has no member list")
    }
    return try ReplicatedTables(reading: base, members: stored.members, leases: LeaseRegistry())
  }
}
