import MartletBase
import MartletBcrypt
import MartletCrypto
import MartletInternalProto
import MartletLog
import MartletProto
import MartletReplica

/// Writes entries of etcd's log as entries of Martlet's, with the same index and term, and the same
/// effect.
///
/// The entries carry no user, so Martlet checks no permissions: the caller leaves out those that
/// etcd rejects.
///
/// Every member translates the same entry to the same bytes. Entries that would change nothing in
/// Martlet become empty. These are log-ins, whose tokens end with the process, and what members say
/// about versions, which Martlet's members negotiate again.
struct EtcdTranslation {
  /// The shortest time to live that a lease gets, in seconds. etcd raises shorter ones when it applies the grant.
  var leaseSecondsMin: Int64 = 1
  /// The cost of hashes of passwords. Up to release 3.5, etcd's log has the passwords themselves.
  var passwordCost = 10

  /// Appends an entry. Throws when it has something that etcd does not write.
  func append(_ entry: EtcdEntry, to batch: LogBatch) throws(DecodeError) {
    switch entry.type {
    case EtcdEntry.normalType:
      let request = entry.data.isEmpty ? nil : try request(entry)
      batch.append(
        entry: entry.index,
        term: entry.term,
        kind: EntryKind.normal,
        data: request ?? SharedBytes()
      )
    case EtcdEntry.configurationType:
      guard case .membership(let change, _) = EtcdMemberChange(configuration: entry.data) else {
        throw .malformed
      }
      Raftpb.ConfChangeV2(change.confChange).encoded().withUnsafeBytes {
        batch.append(
          entry: entry.index,
          term: entry.term,
          kind: EntryKind.configuration,
          data: $0
        )
      }
    default:
      throw .malformed
    }
  }

  private func request(_ entry: EtcdEntry) throws(DecodeError) -> SharedBytes? {
    switch try EtcdRequest(entry.data) {
    case .none, .v2Keys:
      return nil
    case .attributes(let id, let name, let clientURLs):
      let message = Membershippb.ClusterMemberAttrSetRequest(
        memberID: id.rawValue,
        memberAttributes: Membershippb.Attributes(name: name, clientURLs: clientURLs)
      )
      return frame(.clusterMemberAttributes, message.encoded())
    case .operation(let operation, let content, _):
      return try request(operation, content, in: entry).map { frame(operation, $0) }
    }
  }

  /// The request that has the effect of `content` in Martlet; nil for operations that become empty entries.
  func request(
    _ operation: ReplicatedOperation,
    _ content: UnsafeRawBufferPointer,
    in entry: EtcdEntry
  ) throws(DecodeError) -> [UInt8]? {
    switch operation {
    case .leaseGrant: return try leaseGrant(content)
    case .put, .deleteRange, .txn, .compaction, .leaseRevoke, .leaseCheckpoint, .alarm:
      return Array(content)
    default:
      guard operation.changesAuth else { return nil }
      // A take-over has no collisions, so a name does not depend on those of other entries.
      var names = EtcdNames()
      let request: [UInt8] = try names.add(operation.nameFields, in: content)
      guard operation == .authUserAdd || operation == .authUserChangePassword else {
        return request
      }
      return try request.withUnsafeBufferPointer { bytes throws(DecodeError) in
        try hashingPassword(operation, UnsafeRawBufferPointer(bytes), entry)
      }
    }
  }

  private func frame(_ operation: ReplicatedOperation, _ request: [UInt8]) -> SharedBytes {
    // No process has this epoch, so no pending call receives the response.
    var batch = ProposalBatch(epoch: 0, capacity: request.count + 64)
    request.withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    return ProposalBatch.requests(in: batch.take())[0]
  }

  private func leaseGrant(_ content: UnsafeRawBufferPointer) throws(DecodeError) -> [UInt8] {
    var grant = try Etcdserverpb.LeaseGrantRequest(decoding: content)
    grant.ttl = max(grant.ttl, leaseSecondsMin)
    return grant.encoded()
  }

  /// Replaces a password by its hash. The salt follows from the entry, so that all members have the same hash.
  private func hashingPassword(
    _ operation: ReplicatedOperation,
    _ content: UnsafeRawBufferPointer,
    _ entry: EtcdEntry
  ) throws(DecodeError) -> [UInt8] {
    func hash(_ password: UnsafeRawBufferPointer) -> String {
      var digest = Digest(.sha256)
      withUnsafeBytes(of: (entry.term.rawValue, entry.index.rawValue)) { digest.add($0) }
      digest.add(content)
      let salt = Array(digest.value.prefix(Bcrypt.saltBytes))
      let hash = Bcrypt.hash(Array(password), cost: passwordCost, salt: salt)
      // A password with a zero byte has no hash here. The user then cannot log in with it.
      return PasswordField.text(of: hash ?? [])
    }
    // Only the views have the bytes of a password that is not UTF-8.
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    if operation == .authUserAdd {
      let view = try Etcdserverpb.AuthUserAddRequest.View(decoding: content, in: arena)
      var add = Etcdserverpb.AuthUserAddRequest(view)
      // Release 3.4 hashes an empty password too.
      guard add.options?.noPassword != true, add.hashedPassword.isEmpty else {
        return Array(content)
      }
      add.hashedPassword = hash(view.password)
      add.password = ""
      return add.encoded()
    }
    let view = try Etcdserverpb.AuthUserChangePasswordRequest.View(decoding: content, in: arena)
    var change = Etcdserverpb.AuthUserChangePasswordRequest(view)
    guard !change.password.isEmpty, change.hashedPassword.isEmpty else { return Array(content) }
    change.hashedPassword = hash(view.password)
    change.password = ""
    return change.encoded()
  }
}
