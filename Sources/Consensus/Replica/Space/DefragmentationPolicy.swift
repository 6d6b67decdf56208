/// Decides when the store's file is defragmented without a request: only when that frees much space and the
/// disk has room for the copy, and not often.
///
/// Pages that deletes and compactions freed are used again by later writes, so a file that is half
/// empty does no harm by itself; one that stays mostly empty holds disk that others could use.
package struct DefragmentationPolicy: Sendable {
  /// The number of bytes that a defragmentation must free at least.
  package var wasteBytesMin = 64 << 20
  /// The part of the file, from 0 to 1, that a defragmentation must free at least.
  package var wasteShareMin = 0.5
  /// The number of bytes that must stay free on the disk beside the copy.
  package var freeBytesSpare = 64 << 20
  /// The shortest time from the end of one defragmentation to the start of the next.
  package var pauseNanosecondsMin: UInt64 = 600_000_000_000
  /// The time until the next defragmentation is at least this many times what the last one took, so that
  /// copying is rare on slow disks, too.
  package var pauseFactor: UInt64 = 20
  /// How long the store must have been wasteful before a defragmentation begins, because a compaction under
  /// way frees more.
  package var settleNanoseconds: UInt64 = 30_000_000_000

  /// The sizes of the store and its disk at one moment.
  package struct Sizes: Sendable {
    package var bytesOnDisk: Int
    package var bytesInUse: Int
    package var freeBytes: Int

    package init(bytesOnDisk: Int, bytesInUse: Int, freeBytes: Int) {
      self.bytesOnDisk = bytesOnDisk
      self.bytesInUse = bytesInUse
      self.freeBytes = freeBytes
    }
  }

  /// The policy for rewrites of the file.
  package init() {}

  /// The policy for punching holes into the file, which costs little and therefore begins earlier.
  package static var holes: DefragmentationPolicy {
    var policy = DefragmentationPolicy()
    policy.wasteBytesMin = 16 << 20
    policy.wasteShareMin = 0.25
    policy.pauseNanosecondsMin = 10_000_000_000
    policy.settleNanoseconds = 15_000_000_000
    return policy
  }

  /// The policy for pages that deletes have left partly empty, which the quota does not count and new revisions cannot use.
  /// Its `Sizes` are the occupied pages as `bytesOnDisk`, and the quota, or the size in use if that is more, as `bytesInUse`.
  package static func sparsePages(quotaBytes: Int) -> DefragmentationPolicy {
    var policy = DefragmentationPolicy()
    policy.wasteBytesMin = quotaBytes / 8 + (2 << 20)
    policy.wasteShareMin = 0
    policy.pauseNanosecondsMin = 60_000_000_000
    policy.settleNanoseconds = 5_000_000_000
    return policy
  }

  private var wastefulSince: UInt64?
  private var notBefore: UInt64 = 0

  /// Returns whether to begin a defragmentation now. Call it regularly. `now` is in nanoseconds and must not
  /// decrease.
  package mutating func shouldBegin(_ sizes: Sizes, now: UInt64) -> Bool {
    let waste = sizes.bytesOnDisk - sizes.bytesInUse
    guard waste >= wasteBytesMin, Double(waste) >= Double(sizes.bytesOnDisk) * wasteShareMin else {
      wastefulSince = nil
      return false
    }
    let since = wastefulSince ?? now
    wastefulSince = since
    return now - since >= settleNanoseconds && now >= notBefore
      && sizes.freeBytes >= sizes.bytesInUse + freeBytesSpare
  }

  /// Notes that a defragmentation has ended, with success or without.
  package mutating func ended(begin: UInt64, now: UInt64) {
    wastefulSince = nil
    notBefore = now + max(pauseNanosecondsMin, (now - begin) * pauseFactor)
  }
}
