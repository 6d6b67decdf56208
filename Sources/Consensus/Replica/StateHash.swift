import MartletAuth
package import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletRaft

/// The rolling hash of a member's state, which members compare at equal applied indexes.
///
/// 64 bits. The lower half is `Store.stateHash`: CRC32C over every change that was put into the store,
/// each with its revision, the whole stored pair and whether it is a tombstone, and over every
/// compaction. The upper half is CRC32C over what the log changed beside the store: for each entry that
/// does more than change keys, its index, operation and outcome, its request, and its result (number of
/// leases, auth revision, alarms). So it covers the effects of the entries, not the entries: their
/// bytes have checksums in the log and in transit.
///
/// Both halves are stored with the applied index and only ever continued, so members that differ once
/// keep differing.
package struct StateHash: Equatable, Sendable {
  package var index: LogIndex
  package var hash: UInt64

  package init(index: LogIndex, hash: UInt64) {
    self.index = index
    self.hash = hash
  }

  static let metadataKey = "replica.hash"
  /// The metadata key that a store has until the entry `baseline`, when its data comes from an etcd.
  package static let takenOverKey = "replica.taken-over"

  static func encoded(_ tables: UInt32) -> [UInt8] {
    withUnsafeBytes(of: tables.littleEndian) { [UInt8]($0) }
  }

  static func decode(_ bytes: [UInt8]) -> UInt32 {
    var hash: UInt32 = 0
    for byte in bytes.reversed() { hash = hash << 8 | UInt32(byte) }
    return hash
  }
}

/// The hashes at recent applied indexes, in memory: one for each of the newest entries, and before
/// those one for every `markSpacing` entries. Two members whose applied indexes are not too far apart
/// have an index in common.
struct HashHistory {
  private static let recentCount: UInt64 = 1 << 14
  private static let markCount: UInt64 = 1 << 12
  /// The distance between the indexes of `marks`.
  static let markSpacing: UInt64 = 1 << 9

  private var recent: [StateHash] = []
  private var marks: [StateHash] = []
  private(set) var newest: StateHash?

  mutating func note(_ hash: StateHash) {
    if recent.isEmpty {
      let none = StateHash(index: .zero, hash: 0)
      recent = Array(repeating: none, count: Int(Self.recentCount))
      marks = Array(repeating: none, count: Int(Self.markCount))
    }
    let index = hash.index.rawValue
    recent[Int(index & (Self.recentCount - 1))] = hash
    if index & (Self.markSpacing - 1) == 0 {
      marks[Int((index / Self.markSpacing) & (Self.markCount - 1))] = hash
    }
    newest = hash
  }

  func hash(at index: LogIndex) -> UInt64? {
    guard !recent.isEmpty, index > .zero else { return nil }
    let number = index.rawValue
    let near = recent[Int(number & (Self.recentCount - 1))]
    if near.index == index { return near.hash }
    let mark = marks[Int((number / Self.markSpacing) & (Self.markCount - 1))]
    return mark.index == index ? mark.hash : nil
  }

  mutating func removeAll() { self = HashHistory() }
}

// The hash of this member.
extension ReplicaMachine {
  /// Whether this member was found to differ from the others.
  package var isCorrupt: Bool {
    alarms.contains(AlarmTable.Alarm(configuration.memberID, .corrupt))
  }

  /// The store's newest revision.
  package var revision: Revision { store.currentRevision }

  /// The hash as of the last applied entry.
  package var stateHash: StateHash { StateHash(index: applied.index, hash: currentHash) }

  private var currentHash: UInt64 { UInt64(tables.hash) << 32 | UInt64(store.stateHash) }

  /// The hash at a recent applied index; nil when it is not in memory.
  package func stateHash(at index: LogIndex) -> UInt64? {
    guard tables.isComparable else { return nil }
    return index == applied.index ? stateHash.hash : hashes.hash(at: index)
  }

  /// The highest index not above `index` for which other members that have applied it are likely to
  /// have the hash.
  package static func commonIndex(notAbove index: LogIndex) -> LogIndex {
    LogIndex(index.rawValue & ~(HashHistory.markSpacing - 1))
  }

  /// Notes the hash after an entry, while the store's batch is still open.
  @inline(__always)
  func noteHash(of index: LogIndex) {
    hashes.note(StateHash(index: index, hash: currentHash))
  }

  /// Adds an entry that changes more than keys to the hash. `detail` describes its result.
  func noteInHash(
    _ operation: UInt8,
    _ request: UnsafeRawBufferPointer,
    _ detail: [UInt8],
    hasFailed: Bool = false
  ) {
    let words = (context.index.rawValue.littleEndian, operation, hasFailed)
    withUnsafeBytes(of: words) { tables.hash = Checksum.add($0, to: tables.hash) }
    tables.hash = Checksum.add(request, to: tables.hash)
    detail.withUnsafeBytes { tables.hash = Checksum.add($0, to: tables.hash) }
  }

  /// Describes the result of an operation beside the store, for members to compare; nil for operations
  /// that the store's own hash covers.
  func hashDetail(_ operation: ReplicatedOperation) -> [UInt8]? {
    switch operation {
    case .put, .deleteRange, .txn, .compaction, .rangeCompaction:
      // The store's own hash covers these.
      nil
    case .leaseGrant, .leaseRevoke, .leaseCheckpoint, .leaseMaintenance:
      withUnsafeBytes(of: UInt64(leases.count).littleEndian) { [UInt8]($0) }
    case .alarm:
      alarms.encoded()
    case .clusterMemberAttributes:
      []
    case .beginHistory:
      tables.history?.encoded() ?? []
    case .setLimit:
      limitsDetail
    case .baseline:
      baselineDetail
    case .downgradeInfoSet:
      DowngradeJob.encoded(tables.downgrade)
    default:
      withUnsafeBytes(of: (auth.revision.littleEndian, auth.isEnabled)) { [UInt8]($0) }
    }
  }
}
