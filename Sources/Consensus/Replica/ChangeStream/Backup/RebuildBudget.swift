import MartletMVCC

/// Decides whether a member can spare the disk space and the memory to rebuild its store from the backup.
package struct RebuildBudget: Sendable {
  /// The disk space and memory that must remain free for the member itself.
  private static let diskReserveBytes = 256 << 20
  private static let memoryReserveBytes = 48 << 20
  /// Memtables, downloaded blocks and the cache.
  private static let bufferBytesMax = 48 << 20

  private let storeBytes: Int
  private let keyCount: Int

  /// The figures are those of the member's own store.
  package init(storeBytes: Int, keyCount: Int) {
    self.storeBytes = storeBytes
    self.keyCount = keyCount
  }

  /// Why the rebuild must not begin or continue; nil if it may. An unknown amount is no obstacle.
  package func obstacle(freeDiskBytes: Int?, freeMemoryBytes: Int?, hasBegun: Bool) -> String? {
    let diskBytes = Self.diskReserveBytes + storeBytes + storeBytes / 4
    let memoryBytes =
      Self.memoryReserveBytes + keyCount * Store.indexBytesPerKey
      + min(4 * storeBytes, Self.bufferBytesMax)
    if freeDiskBytes ?? .max < (hasBegun ? Self.diskReserveBytes : diskBytes) {
      return "a rebuild needs at least \(diskBytes >> 20) MiB of free space in the data directory"
    }
    if freeMemoryBytes ?? .max < (hasBegun ? Self.memoryReserveBytes : memoryBytes) {
      return "a rebuild needs at least \(memoryBytes >> 20) MiB of free memory"
    }
    return nil
  }
}
