import MartletBase
import MartletFiles

/// The memory that this process can still allocate.
package enum FreeMemory {
  /// What a member needs for its buffers beside its key indexes.
  private static let reserveBytes: Int = max(32 << 20, MemoryBudget.process.scaled(256 << 20))

  /// Whether the key index of a snapshot may grow further beside the member's own.
  package static var allowsSecondIndex: Bool { bytes ?? .max >= reserveBytes }

  /// The lower of the machine's available memory and the remainder of the process's limit; nil if
  /// neither is known.
  package static var bytes: Int? {
    let used = Heap.anonymousBytes
    let allowed = MemoryBudget.process.limitBytes.map { $0 - used }
    return [allowed, amount("MemAvailable:", in: "/proc/meminfo")].compactMap(\.self).min()
  }

  /// Reads a line such as `MemAvailable:  1234 kB`.
  private static func amount(_ name: String, in path: String) -> Int? {
    let text = String(decoding: (try? Files.read(path, bytesMax: 16 << 10)) ?? [], as: UTF8.self)
    let line = text.split(separator: "\n").first { $0.hasPrefix(name) }
    let number = line?.split(whereSeparator: \.isWhitespace).dropFirst().first
    return number.flatMap { Int($0) }.map { $0 << 10 }
  }
}
