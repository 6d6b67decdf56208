import MartletBase

/// The unread part of a range, as consecutive windows with known numbers of keys.
///
/// A server counts all keys of a request's range, whatever its limit: etcd always, and Martlet at older revisions. Pages that each
/// reach to the end would take quadratic time. A window with more keys than a few pages is therefore cut into slices, which one
/// transaction counts. A slice that is still too large is divided when it is reached. Each key is thus counted a few times for each
/// level at which the names branch.
package struct RangeWindows: Sendable {
  package struct Window: Sendable, Equatable {
    package var start: [UInt8]
    /// As in a request.
    package var end: [UInt8]
    /// Exact, except in the current window before the first page, after a skip, and with revision filters.
    package var count: Int64 = 0

    func endsAfter(_ key: [UInt8]) -> Bool {
      end == RangeEnd.none || key.lexicographicallyPrecedes(end)
    }
  }

  /// In descending order, so the last is the current one.
  private var windows: [Window]
  /// The last key that was read in the current window. Cuts are derived from it.
  private var lastKey: [UInt8]?
  /// The number of keys from the last piece on.
  private var lastCount: Int64?
  /// The number of keys between the starts of the last two pieces, including those that were skipped or filtered out.
  private var stride: Int64?
  /// etcd allows 128 operations in a transaction by default.
  private var slicesMax: Int = 128

  /// A window is not divided if it has at most this many keys, or this many pages.
  private static let undividedKeys: Int64 = 10_000
  private static let undividedPages: Int64 = 10

  package init(from start: [UInt8], to end: [UInt8]) {
    windows = [Window(start: start, end: end)]
  }

  /// Nil at the end of the range.
  package var current: Window? { windows.last }

  /// Moves past the first `keyCount` of the current window's `count` keys. `key` is nil if that completes the window. Returns the
  /// number of keys in all windows before the move.
  package mutating func advance(
    over keyCount: Int,
    of count: Int64,
    resumingAfter key: [UInt8]?
  ) -> Int64 {
    let window: Window = windows.removeLast()
    let total: Int64 = windows.reduce(count) { $0 + $1.count }
    stride = lastCount.map { $0 - total }
    lastCount = total
    lastKey = key
    if let key {
      windows.append(Window(start: key + [0], end: window.end, count: count - Int64(keyCount)))
    }
    return total
  }

  package mutating func skip(to key: [UInt8]) {
    while let window = windows.last, !window.endsAfter(key) {
      windows.removeLast()
      lastKey = nil
    }
    guard let window = windows.last, window.start.lexicographicallyPrecedes(key) else { return }
    windows[windows.count - 1].start = key
  }

  mutating func finish() {
    windows = []
  }

  // MARK: Division

  /// The slices of the current window that must be counted for `divide`; none if the window is small enough.
  package func slices(pageKeys: Int64) -> [Window] {
    guard let window = windows.last, let lastKey, stride != nil, slicesMax >= 4,
      window.count > keysMax(pageKeys: pageKeys)
    else { return [] }
    let cuts: [[UInt8]] = cuts(of: window, near: lastKey)
    guard !cuts.isEmpty else { return [] }
    return zip([window.start] + cuts, cuts + [window.end]).map { Window(start: $0, end: $1) }
  }

  /// Replaces the current window by its slices: empty ones are dropped, and small ones are joined. `counts` is nil if the server
  /// did not count them; the next attempt then has fewer slices.
  package mutating func divide(into slices: [Window], counts: [Int64]?, pageKeys: Int64) {
    lastKey = nil
    guard let counts, counts.count == slices.count else {
      slicesMax /= 2
      return
    }
    let keysMax: Int64 = keysMax(pageKeys: pageKeys)
    var joined: [Window] = []
    for (slice, count) in zip(slices, counts) where count > 0 {
      if let last = joined.last, last.count + count <= keysMax {
        joined[joined.count - 1] = Window(
          start: last.start,
          end: slice.end,
          count: last.count + count
        )
      } else {
        joined.append(Window(start: slice.start, end: slice.end, count: count))
      }
    }
    windows.removeLast()
    windows += joined.reversed()
  }

  private func keysMax(pageKeys: Int64) -> Int64 {
    max(Self.undividedKeys, Self.undividedPages * max(pageKeys, stride ?? 0))
  }

  /// Ascending keys inside the window: the ends of the prefixes of `key`, and then the values of the first byte in which the
  /// window's keys can differ.
  private func cuts(of window: Window, near key: [UInt8]) -> [[UInt8]] {
    let shared: Int = Self.sharedLength(of: key, upTo: window.end)
    let half: Int = (slicesMax - 1) / 2
    let lengths: [Int] = Array((min(shared + 1, key.count + 1)..<key.count + 1).reversed())
    var cuts: [[UInt8]] = Self.thinned(lengths, to: half).map {
      RangeEnd.ofPrefix(Array(key[..<$0]))
    }
    let stem: [UInt8] = Array(key[..<shared])
    let bytes: [UInt8] = (0...UInt8.max).filter { isInside(stem + [$0], window) }
    // Most names are text.
    let others: [UInt8] = Self.thinned(bytes.filter { $0 >= 0x7f }, to: half / 4)
    let text: [UInt8] = Self.thinned(bytes.filter { $0 < 0x7f }, to: half - others.count)
    cuts += (text + others).map { stem + [$0] }
    return Set(cuts.filter { isInside($0, window) }).sorted { $0.lexicographicallyPrecedes($1) }
  }

  private func isInside(_ cut: [UInt8], _ window: Window) -> Bool {
    window.start.lexicographicallyPrecedes(cut) && window.endsAfter(cut)
  }

  /// The length of the prefix that all keys from `key` up to `end` have in common.
  private static func sharedLength(of key: [UInt8], upTo end: [UInt8]) -> Int {
    guard end != RangeEnd.none else { return key.prefix { $0 == .max }.count }
    let common: Int = zip(key, end).prefix { $0 == $1 }.count
    guard common < key.count, end.count == common + 1, end[common] &- 1 == key[common] else {
      return common
    }
    return common + 1 + key[(common + 1)...].prefix { $0 == .max }.count
  }

  /// At most `count` evenly spaced items, including the last.
  private static func thinned<Item>(_ items: [Item], to count: Int) -> [Item] {
    guard items.count > count else { return items }
    return (0..<count).map { items[($0 + 1) * items.count / count - 1] }
  }
}
