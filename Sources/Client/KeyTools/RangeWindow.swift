import MartletBase

/// The part of a long range that is asked for next.
///
/// Servers count all keys of a range, even if they return only a few of them: etcd always, and Martlet at older
/// revisions. Asking for a million keys page by page, each time up to the end, would therefore take long. A window
/// ends soon behind the last key that is known, at the end of a prefix. It grows when it has little.
struct RangeWindow: Sendable {
  /// The end of the whole range.
  let end: [UInt8]
  /// How many bytes all keys of the range have in common.
  private let sharedCount: Int
  private var key: [UInt8] = []
  /// The window ends behind the keys that begin with so many bytes of `key`, and behind those that follow these. With
  /// no more than `sharedCount` it ends where the range does.
  private var depth = 0

  init(of prefix: [UInt8], end: [UInt8]) {
    sharedCount = prefix.count
    self.end = end
  }

  /// For any range.
  init(from start: [UInt8], to end: [UInt8]) {
    self.init(of: Array(start[..<Self.sharedCount(start, end)]), end: end)
  }

  static func sharedCount(_ first: [UInt8], _ second: [UInt8]) -> Int {
    zip(first, second).prefix { $0 == $1 }.count
  }

  /// The end of the window behind a key.
  mutating func end(behind key: [UInt8], depth: Int) -> [UInt8] {
    self.key = key
    self.depth = min(depth, key.count)
    return currentEnd
  }

  /// The end of a window as wide as the last one, which begins where that one ended.
  mutating func nextEnd(from start: [UInt8]) -> [UInt8] {
    depth > sharedCount ? end(behind: start, depth: depth) : end
  }

  /// The end of a wider one.
  mutating func widerEnd(from start: [UInt8]) -> [UInt8] {
    while depth > sharedCount {
      depth = sharedCount + (depth - sharedCount) / 2
      let wider = currentEnd
      if wider == RangeEnd.none || start.lexicographicallyPrecedes(wider) { return wider }
    }
    return end
  }

  private var currentEnd: [UInt8] {
    guard depth > sharedCount else { return end }
    let next = RangeEnd.ofPrefix(Array(key[..<depth]))
    guard next != RangeEnd.none else { return end }
    let last = RangeEnd.ofPrefix(next)
    guard last != RangeEnd.none, end == RangeEnd.none || last.lexicographicallyPrecedes(end) else {
      return end
    }
    return last
  }
}
