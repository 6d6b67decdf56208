import MartletBase
import MartletEtcdFiles
import MartletInternalProto
package import MartletMemberFiles
import MartletMembership
import MartletProto

/// The settings of the member for which a store is restored, as given by flags.
package struct MemberPlan: Sendable {
  package var name = "default"
  /// The value of `--initial-cluster`.
  package var initialCluster = "default=http://localhost:2380"
  package var initialClusterToken = "etcd-cluster"
  package var advertisePeerURLs = "http://localhost:2380"
  package var dataDirectory: String
  /// The directory of the log; nil when it is in the data directory.
  package var logDirectory: String?
  /// Whether the new cluster raises its revision when it starts, so that it does not reuse one that clients have seen.
  package var raisesRevision: Bool = false
  /// An amount by which the restore raises the revision instead.
  package var bumpsRevisionBy: UInt64 = 0
  /// Whether everything up to the raised newest revision is marked as compacted.
  package var marksCompacted = false
  /// Whether a snapshot is accepted whose SHA-256 is missing or wrong.
  package var skipsHashCheck = false
  /// Encrypts the new directory, and opens a source that was copied from an encrypted one.
  package var keyring: Keyring?
  /// Whether the directory may lack a key although its source is encrypted, or requires encryption.
  package var allowsPlainText: Bool = false

  package init(dataDirectory: String) {
    self.dataDirectory = dataDirectory
  }

  /// Throws `flags` if the directory would be unencrypted without the user's consent. `reason` says why it needs a key.
  func requireKey(because reason: String) throws(MigrationError) {
    guard keyring == nil, !allowsPlainText else { return }
    throw .flags(
      "\(reason); encrypt the data directory with --encryption-key-file, or add --unencrypted"
    )
  }

  /// The members of the new cluster, and the ID of the one that the settings describe. Throws `flags`.
  func founders() throws(MigrationError) -> (table: MemberTable, own: MemberID) {
    let cluster: InitialCluster
    do throws(InitialClusterError) {
      cluster = try InitialCluster(initialCluster)
    } catch {
      throw .flags("--initial-cluster: \(error)")
    }
    guard let own = cluster[name] else {
      throw .flags("--initial-cluster does not include this member, \(name)")
    }
    let urls: [ServerURL]
    do throws(ServerURLError) {
      urls = try ServerURL.list(advertisePeerURLs)
    } catch {
      throw .flags("--initial-advertise-peer-urls: \(error)")
    }
    guard urls == own.peerURLs else {
      let list = own.peerURLs.map(\.description).joined(separator: ",")
      throw .flags(
        "--initial-cluster has \(list) for \(name), but --initial-advertise-peer-urls has "
          + urls.map(\.description).joined(separator: ",")
      )
    }
    do throws(MembershipError) {
      let table = try MemberTable(founding: cluster, token: initialClusterToken)
      return (table, .founding(peerURLs: urls.map(\.description), token: initialClusterToken))
    } catch {
      throw .flags("--initial-cluster: \(error)")
    }
  }

  /// Like `founders()`, for data with this encoded table of credentials. A managed cluster is restored without flags and
  /// may keep its authorities, so only random IDs keep out the members of an earlier restore.
  func founders(credentials: [UInt8]?) throws(MigrationError) -> (table: MemberTable, own: MemberID)
  {
    let table = credentials.flatMap { try? Martletpb.CredentialTable(decoding: $0) }
    let usual = MemberPlan(dataDirectory: dataDirectory)
    var plan: MemberPlan = self
    if table?.authorities != nil, initialCluster == usual.initialCluster,
      initialClusterToken == usual.initialClusterToken
    {
      plan.initialClusterToken = "\(UInt64.random(in: 0 ... .max))"
    }
    return try plan.founders()
  }

  /// The members in the snapshot, and the ID of the one that is called `name`. Throws `flags`.
  func kept(_ members: [Member]) throws(MigrationError) -> (table: MemberTable, own: MemberID) {
    // As in any new cluster, each member publishes its client URLs when it first runs.
    var members: [Member] = members
    for index in members.indices { members[index].clientURLs = [] }
    let table: MemberTable
    do throws(MembershipError) {
      table = try MemberTable(of: members)
    } catch {
      throw .flags("--keep-members: the member list in the snapshot is invalid: \(error)")
    }
    guard let own = table.member(named: name) else {
      // A member that was added but never started has no name.
      let names = members.map(\.name).filter { !$0.isEmpty }.sorted().joined(separator: ", ")
      throw .flags("--keep-members: the snapshot has no member \(name); its members are \(names)")
    }
    guard !table.voters.isEmpty else {
      throw .flags("--keep-members: the snapshot has no voting member")
    }
    return (table, own.id)
  }

  /// Throws `flags` when the revision is raised but not marked as compacted, or the other way round.
  /// The revisions between the old and the new newest one do not exist, so clients must not be able to
  /// read them.
  func check() throws(MigrationError) {
    guard (bumpsRevisionBy > 0) == marksCompacted else {
      throw .flags("--mark-compacted and a --bump-revision above 0 must be used together")
    }
    try Self.check(bump: bumpsRevisionBy)
  }

  static func check(bump: UInt64) throws(MigrationError) {
    guard bump <= Self.bumpMax else {
      throw .flags("--bump-revision must be at most \(Self.bumpMax)")
    }
  }

  private static let bumpMax: UInt64 = 1 << 60
}
