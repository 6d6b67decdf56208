import Glibc

/// The end and the latency of each successful call. It stays in memory during the load, which a write could stall.
struct LatencyTrace: Sendable {
  /// The content of the file.
  private var words: [UInt32] = []

  mutating func reserve(calls: Int) { words.reserveCapacity(2 * calls) }

  /// The times are in nanoseconds of uptime.
  mutating func record(start: UInt64, end: UInt64) {
    words.append(UInt32(truncatingIfNeeded: end / 1_000_000))
    words.append(UInt32(clamping: (end - start) / 1000))
  }

  mutating func add(_ other: LatencyTrace) { words += other.words }

  func write(to path: String) throws(LoadError) {
    if let file = fopen(path, "w") {
      let count: Int = fwrite(words, MemoryLayout<UInt32>.size, words.count, file)
      if fclose(file) == 0, count == words.count { return }
    }
    throw LoadError(description: "cannot write \(path): \(String(cString: strerror(errno)))")
  }
}
