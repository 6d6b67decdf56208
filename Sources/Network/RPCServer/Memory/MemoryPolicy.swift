/// Decides which connections a server closes when its process is about to reach its memory limit. It has no I/O.
///
/// The measured memory decides whether any are closed, and how much must be freed. The connections' weights are estimates that
/// count shared buffers several times, so they only choose among the connections.
package struct MemoryPolicy: Sendable {
  /// The weight of an idle connection, including TLS.
  package static let connectionBytes = 32 << 10
  /// A lighter connection is closed only when half of the reserve is used.
  private static let heavyBytesMin = 4 * connectionBytes

  /// Memory is short when the process has more anonymous memory than this.
  package let markBytes: Int
  /// After how much traffic an event loop measures the memory again.
  let stepBytes: Int
  private let reserveBytes: Int
  /// The weight that an event loop's connections may keep, because it may be the data that fills the memory. A quarter of it
  /// remains when half of the reserve is used.
  private let floorBytes: Int

  /// `reserveBytesMin` is the reserve of a small process, which includes the pages of its program. The default is that of a member.
  package init(limitBytes: Int, loopCount: Int, reserveBytesMin: Int = 56 << 20) {
    reserveBytes = min(max(limitBytes / 8, reserveBytesMin), limitBytes / 2)
    markBytes = limitBytes - reserveBytes
    stepBytes = reserveBytes / 32 / loopCount
    floorBytes = limitBytes / 16 / loopCount
  }

  /// How many of an event loop's connections to close. `weights` are theirs, in the order of closing.
  package func closedCount(weights: [Int], usedBytes: Int) -> Int {
    guard usedBytes > markBytes else { return 0 }
    let isCritical = usedBytes > markBytes + reserveBytes / 2
    let (weightMin, kept) = isCritical ? (0, floorBytes / 4) : (Self.heavyBytesMin, floorBytes)
    // Freeing more than the excess postpones the next time.
    var wanted = min(usedBytes - markBytes + reserveBytes / 8, weights.reduce(0, +) - kept)
    var count = 0
    for weight in weights {
      guard wanted > 0, weight >= weightMin else { break }
      wanted -= weight
      count += 1
    }
    return count
  }
}
