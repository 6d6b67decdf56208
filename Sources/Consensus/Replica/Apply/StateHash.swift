package import MartletBase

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

  package static let metadataKey = "replica.hash"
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
