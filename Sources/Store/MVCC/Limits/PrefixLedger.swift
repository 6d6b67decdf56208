package import MartletProto

/// An amount of live keys: the bytes of their names and values, and their number.
package struct PrefixAmount: Equatable, Sendable {
  package var bytes: Int
  package var keys: Int

  package init(bytes: Int = 0, keys: Int = 0) {
    self.bytes = bytes
    self.keys = keys
  }

  static func += (left: inout Self, right: Self) {
    left.bytes += right.bytes
    left.keys += right.keys
  }

  static func - (left: Self, right: Self) -> Self {
    Self(bytes: left.bytes - right.bytes, keys: left.keys - right.keys)
  }
}

/// The limit of a prefix and its use.
package struct PrefixUse: Equatable, Sendable {
  package var limit: Martletpb.Limit
  package var used = PrefixAmount()
  /// The approximate space of its history in the file; 0 without a limit of bytes. Only `Store.prefixUses` sets it.
  package var historyBytes: Int = 0
  /// The writes of this member's clients that each of the two values has rejected. Not replicated.
  package var rejections = PrefixAmount()
}

/// Keeps account of the prefixes that have a limit, and decides whether a write fits.
///
/// The sums follow from the live keys alone, so they are the same on all members. Guarded by the store's lock.
final class PrefixLedger {
  /// In the order of the prefixes.
  private(set) var uses: [PrefixUse]
  /// For each prefix, the position of the longest other one that it begins with; -1 if there is none.
  private var parents: [Int] = []
  /// For each prefix, the growth by the write that is being checked.
  private var growth: [PrefixAmount]
  /// The positions at which `growth` may be other than zero, possibly repeated.
  private var touched: [Int] = []
  /// The limit that rejected the latest write.
  private var violation: (position: Int, isOfKeys: Bool)?

  /// Returns nil if no prefix has a limit. Takes the sums that `previous` has for the same index, and counts the others
  /// in the index, without reading a value. Calls `step` for each key that it counts.
  init?(
    _ table: LimitTable,
    in index: KeyIndex,
    previous: PrefixLedger? = nil,
    step: () -> Void = {}
  ) {
    uses = table.limits.filter { $0.subject == .prefix }.map { PrefixUse(limit: $0) }
    guard !uses.isEmpty else { return nil }
    growth = Array(repeating: PrefixAmount(), count: uses.count)
    for position in uses.indices {
      let prefix = uses[position].limit.name
      parents.append(prefix.withUnsafeBytes { enclosing($0, from: position - 1) })
    }
    guard let previous else {
      countAll(in: index, step)
      return
    }
    for position in uses.indices {
      let prefix = uses[position].limit.name
      uses[position].used = previous.use(of: prefix)?.used ?? index.liveAmount(under: prefix, step)
    }
    takeRejections(from: previous)
  }

  /// Visits each key once, however deeply the prefixes are nested.
  private func countAll(in index: KeyIndex, _ step: () -> Void) {
    for position in uses.indices where parents[position] < 0 {
      index.forEachLive(under: uses[position].limit.name, step) { add($0.amount, to: $0.key) }
    }
  }

  /// Describes a broken invariant; nil if there is none.
  func findFault(in index: KeyIndex) -> String? {
    let wrong: PrefixUse? = uses.first { $0.used != index.liveAmount(under: $0.limit.name, {}) }
    return wrong.map { "\($0.limit.label) does not use \($0.used)" }
  }

  func takeRejections(from previous: PrefixLedger) {
    for position in uses.indices {
      uses[position].rejections =
        previous.use(of: uses[position].limit.name)?.rejections ?? PrefixAmount()
    }
  }

  func use(of prefix: [UInt8]) -> PrefixUse? {
    let position = prefix.withUnsafeBytes { longestPrefix(of: $0) }
    return position >= 0 && uses[position].limit.name.count == prefix.count ? uses[position] : nil
  }

  /// Records that a key has changed by `amount`.
  func add(_ amount: PrefixAmount, to key: UnsafeRawBufferPointer) {
    guard amount != PrefixAmount() else { return }
    var position = longestPrefix(of: key)
    while position >= 0 {
      uses[position].used += amount
      position = parents[position]
    }
  }

  /// The position of the longest prefix of `key`; -1 if it has none.
  func longestPrefix(of key: UnsafeRawBufferPointer) -> Int {
    var low = 0
    var high = uses.count
    while low < high {
      let middle = (low + high) / 2
      let order = uses[middle].limit.name.withUnsafeBytes { compareKeys($0, key) }
      if order <= 0 { low = middle + 1 } else { high = middle }
    }
    return enclosing(key, from: low - 1)
  }

  /// Every prefix of `key` is also a prefix of the last name that sorts before it, which is the one at `start`.
  private func enclosing(_ key: UnsafeRawBufferPointer, from start: Int) -> Int {
    var position = start
    while position >= 0, !uses[position].limit.name.withUnsafeBytes({ key.begins(with: $0) }) {
      position = parents[position]
    }
    return position
  }
}

// The check of one write.
extension PrefixLedger {
  func beginCheck() {
    for position in touched { growth[position] = PrefixAmount() }
    touched.removeAll(keepingCapacity: true)
  }

  /// Adds to the growth of the prefix at `start`, a result of `longestPrefix`, and of those that enclose it.
  func expect(_ amount: PrefixAmount, at start: Int) {
    var position = start
    while position >= 0 {
      if growth[position] == PrefixAmount() { touched.append(position) }
      growth[position] += amount
      position = parents[position]
    }
  }

  /// Whether each sum either does not grow, or stays within its limit.
  func fits() -> Bool {
    for position in touched {
      let used = uses[position].used
      let more = growth[position]
      let keysMax = uses[position].limit.keys
      let bytesMax = uses[position].limit.bytes
      let isOfKeys = more.keys > 0 && keysMax > 0 && used.keys + more.keys > keysMax
      if isOfKeys || (more.bytes > 0 && bytesMax > 0 && used.bytes + more.bytes > bytesMax) {
        violation = (position, isOfKeys)
        return false
      }
    }
    return true
  }

  /// Counts the latest rejection, and describes its limit.
  func reportViolation() -> String? {
    guard let (position, isOfKeys) = violation.take() else { return nil }
    uses[position].rejections += isOfKeys ? PrefixAmount(keys: 1) : PrefixAmount(bytes: 1)
    return uses[position].limit.allowance(of: isOfKeys ? .keys : .bytes)
  }
}

extension KeyRecord {
  /// Zero when the key is deleted.
  var amount: PrefixAmount { PrefixAmount(bytes: dataBytes, keys: isLive ? 1 : 0) }
}

extension KeyIndex {
  @inline(__always)
  var liveAmount: PrefixAmount { PrefixAmount(bytes: liveDataBytes, keys: liveCount) }

  fileprivate func liveAmount(under prefix: [UInt8], _ step: () -> Void) -> PrefixAmount {
    guard !prefix.isEmpty else { return liveAmount }
    var sum = PrefixAmount()
    forEachLive(under: prefix, step) { sum += $0.amount }
    return sum
  }

  fileprivate func forEachLive(
    under prefix: [UInt8],
    _ step: () -> Void,
    _ body: (KeyRecord) -> Void
  ) {
    prefix.withUnsafeBytes { prefix in
      [UInt8(0)].withUnsafeBytes { noEnd in
        scan(KeySpan(key: prefix, rangeEnd: noEnd), at: .max) { record, _ in
          guard record.key.begins(with: prefix) else { return false }
          body(record)
          step()
          return true
        }
      }
    }
  }
}

extension UnsafeRawBufferPointer {
  fileprivate func begins(with prefix: UnsafeRawBufferPointer) -> Bool {
    count >= prefix.count
      && compareKeys(UnsafeRawBufferPointer(rebasing: self[..<prefix.count]), prefix) == 0
  }
}
