import MartletAuth
import MartletBase
package import MartletBoltFile
package import MartletInternalProto
import MartletLease
package import MartletMembership
package import MartletProto
import MartletRaft

/// The content of an etcd database, except for the keys.
package struct EtcdContent {
  /// Index and term of the log entry that etcd applied last. 0 when the file does not have them, as in
  /// release 3.4.
  package private(set) var consistentIndex: UInt64 = 0
  package private(set) var term: UInt64 = 0
  /// The compacted revisions; -1 when there was no compaction.
  package private(set) var scheduledCompaction: Int64 = -1
  package private(set) var finishedCompaction: Int64 = -1
  /// The encoded range compactions, in a snapshot that Martlet wrote.
  private(set) var rangeCompactions: [UInt8]?
  private var wholeCompaction: [UInt8] = []
  /// The values of `EtcdKey.martletRecords` by their keys, in a snapshot that Martlet wrote.
  private(set) var tables: [String: [UInt8]] = [:]
  /// In a snapshot for the return to etcd.
  package private(set) var origin: SnapshotOrigin?
  /// The version of the file's schema, which etcd writes since release 3.6.
  package private(set) var storageVersion = ""
  package private(set) var leases: [Leasepb.Lease] = []
  package private(set) var isAuthEnabled = false
  package private(set) var authRevision: UInt64 = 0
  package private(set) var users: [Authpb.User] = []
  package private(set) var roles: [Authpb.Role] = []
  package private(set) var names = EtcdNames()
  package private(set) var members: [Member] = []
  private(set) var removedIDs: Set<MemberID> = []
  /// Raft's configuration, which etcd writes since release 3.5.
  private(set) var confState: ConfState?
  package private(set) var alarms: [Etcdserverpb.AlarmMember] = []
  package var alarmCount: Int { alarms.count }
  /// The bucket that has the keys.
  package private(set) var keys: BoltBucket?

  /// The revision up to which all keys are compacted; -1 if they never were. Martlet's own record counts only while no etcd has
  /// used the file, which would have finished the scheduled compaction.
  var compacted: Int64 {
    guard finishedCompaction < scheduledCompaction,
      wholeCompaction.starts(with: etcdBytes(consistentIndex)),
      let own = wholeCompaction.dropFirst(8).withUnsafeBytes(etcdNumber).map(
        Int64.init(bitPattern:)
      ),
      (finishedCompaction...scheduledCompaction).contains(own)
    else { return max(scheduledCompaction, finishedCompaction) }
    return own
  }

  /// A higher index or term is treated as damage, because too few numbers would be left to continue
  /// from it.
  static let indexMax: UInt64 = 1 << 62
  /// The most records that one bucket may have, except for the bucket of the keys.
  static let recordsMax = 10_000_000

  private let path: String

  /// The content of an empty database.
  init(path: String) {
    self.path = path
  }

  /// Throws `MigrationError.file` for records that cannot be decoded. `path` is only used in errors.
  package init(reading file: BoltFile, path: String) throws {
    self.path = path
    var bucketNames: [String] = []
    var buckets: [(String, BoltBucket)] = []
    try file.forEachBucket { name, bucket in
      let name = String(decoding: name, as: UTF8.self)
      bucketNames.append(name)
      buckets.append((name, bucket))
    }
    guard bucketNames.contains(EtcdBucket.key), bucketNames.contains(EtcdBucket.meta) else {
      throw MigrationError.file(
        path: path,
        reason: "a bbolt file, but not an etcd database: its buckets are \(bucketNames.sorted())"
      )
    }
    for (name, bucket) in buckets {
      if name == EtcdBucket.key {
        keys = bucket
        continue
      }
      var count = 0
      try file.forEach(in: bucket) { entry in
        count += 1
        guard count <= Self.recordsMax else { throw corruption(name, "has too many records") }
        if entry.isBucket { throw corruption(name, "contains a nested bucket") }
        try read(name, entry)
      }
    }
    guard consistentIndex <= Self.indexMax, term <= Self.indexMax else {
      throw corruption(
        EtcdBucket.meta,
        "has an out-of-range entry \(consistentIndex) of term \(term)"
      )
    }
  }

  /// The version of the file's schema, such as `3.6.0`. Empty in files of older releases.
  package static func storageVersion(in file: BoltFile) throws -> String {
    var version = ""
    guard let meta = try file.bucket(EtcdBucket.meta) else { return version }
    try file.forEach(in: meta) { entry in
      guard entry.key.elementsEqual(EtcdKey.storageVersion.utf8) else { return }
      version = String(decoding: entry.value, as: UTF8.self)
    }
    return version
  }

  private mutating func read(_ bucket: String, _ entry: BoltEntry) throws {
    switch bucket {
    case EtcdBucket.meta: try readMeta(String(decoding: entry.key, as: UTF8.self), entry.value)
    case EtcdBucket.lease: leases.append(try lease(entry))
    case EtcdBucket.auth:
      switch String(decoding: entry.key, as: UTF8.self) {
      case EtcdKey.authEnabled: isAuthEnabled = entry.value.first == 1
      case EtcdKey.authRevision:
        guard let number = etcdNumber(entry.value) else {
          throw corruption(bucket, "has no revision")
        }
        authRevision = number
      default: break
      }
    case EtcdBucket.authUsers:
      guard let record = try? names.add(EtcdNames.userFields, in: entry.value),
        let user = try? Authpb.User(decoding: record),
        user.name == names.add(AuthName(entry.key), .user)
      else { throw corruption(bucket, "has a user that cannot be decoded") }
      users.append(user)
    case EtcdBucket.authRoles:
      guard let record = try? names.add(EtcdNames.roleFields, in: entry.value),
        let role = try? Authpb.Role(decoding: record),
        role.name == names.add(AuthName(entry.key), .role)
      else { throw corruption(bucket, "has a role that cannot be decoded") }
      roles.append(role)
    case EtcdBucket.members:
      guard let member = EtcdMember(entry.value)?.member, member.id != .none else {
        throw corruption(bucket, "has a member that cannot be decoded")
      }
      members.append(member)
    case EtcdBucket.membersRemoved:
      guard let id = UInt64(String(decoding: entry.key, as: UTF8.self), radix: 16) else { break }
      removedIDs.insert(MemberID(id))
    case EtcdBucket.alarm:
      guard let alarm = try? Etcdserverpb.AlarmMember(decoding: entry.key) else {
        throw corruption(bucket, "has an alarm that cannot be decoded")
      }
      alarms.append(alarm)
    default: break
    }
  }

  private mutating func readMeta(_ key: String, _ value: UnsafeRawBufferPointer) throws {
    switch key {
    case EtcdKey.consistentIndex, EtcdKey.term:
      guard let number = etcdNumber(value) else {
        throw corruption(EtcdBucket.meta, "has an invalid \(key)")
      }
      if key == EtcdKey.term { term = number } else { consistentIndex = number }
    case EtcdKey.scheduledCompaction, EtcdKey.finishedCompaction:
      guard let found = EtcdRevision(value) else {
        throw corruption(EtcdBucket.meta, "has an invalid \(key)")
      }
      if key == EtcdKey.scheduledCompaction {
        scheduledCompaction = found.revision.main
      } else {
        finishedCompaction = found.revision.main
      }
    case EtcdKey.confState: confState = EtcdConfState(decoding: value).state
    case SnapshotOrigin.key: origin = SnapshotOrigin(decoding: value)
    case EtcdKey.rangeCompactions: rangeCompactions = Array(value)
    case EtcdKey.wholeCompaction: wholeCompaction = Array(value)
    case _ where EtcdKey.martletRecords.contains { $0.key == key }: tables[key] = Array(value)
    case EtcdKey.storageVersion: storageVersion = String(decoding: value, as: UTF8.self)
    default: break
    }
  }

  /// Reads a lease. Times that are out of range are corrected as etcd does it when it starts.
  private func lease(_ entry: BoltEntry) throws -> Leasepb.Lease {
    guard var lease = try? Leasepb.Lease(decoding: entry.value), lease.id != 0,
      etcdNumber(entry.key) == UInt64(bitPattern: lease.id),
      lease.ttl <= LeaseRegistry.secondsMax
    else { throw corruption(EtcdBucket.lease, "has a lease that cannot be decoded") }
    lease.ttl = max(lease.ttl, 1)
    lease.remainingTTL = min(max(lease.remainingTTL, 0), lease.ttl)
    return lease
  }

  private func corruption(_ bucket: String, _ reason: String) -> MigrationError {
    .file(path: path, reason: "damaged: bucket \(bucket) \(reason)")
  }
}
