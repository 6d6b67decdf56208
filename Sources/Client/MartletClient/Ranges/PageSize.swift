/// Chooses the limit of each page from the sizes of the earlier ones.
package struct PageSize: Sendable {
  /// The limit of a first page.
  package static let firstKeys: Int64 = 64
  /// The largest response that is received, unless it has a single key.
  package static let bytesMax: Int = 8 << 20
  private static let bytesWanted: Int = 2 << 20
  /// The factor by which the limit grows at most, and by which it shrinks.
  private static let step: Int64 = 8

  /// The limit of the next page.
  package private(set) var keys: Int64
  /// Bounds the work that a server spends on a response that is then rejected.
  private let keysMax: Int64
  /// How many keys of the last rejected response are still unread. The limit does not grow before they are read.
  private var rejectedKeys: Int64 = 0

  package init(firstKeys: Int64, isKeysOnly: Bool) {
    keys = max(1, firstKeys)
    keysMax = isKeysOnly ? 16_384 : 4096
  }

  /// A single pair is received whatever its size.
  package var responseBytesMax: Int { keys > 1 ? Self.bytesMax : .max }

  package mutating func limit(to keysMax: Int64) {
    keys = max(1, min(keys, keysMax))
  }

  /// Call it after a response that was too large.
  package mutating func shrink() {
    rejectedKeys = keys
    keys = max(1, min(keys / Self.step, keysMax))
  }

  /// Call it after each piece, with the size of its keys and values.
  package mutating func adapt(keyCount: Int, bytes: Int) {
    guard keyCount > 0 else { return }
    rejectedKeys = max(0, rejectedKeys - Int64(keyCount))
    let fitting = Int64(keyCount * Self.bytesWanted / max(1, bytes))
    let allowed: Int64 = rejectedKeys > 0 ? keys : min(keys, keysMax) * Self.step
    keys = max(1, min(fitting, allowed, keysMax))
  }
}
