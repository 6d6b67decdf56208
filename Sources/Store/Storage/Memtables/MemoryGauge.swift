package import MartletBase
import MartletFiles
import Synchronization

/// Measures the memory that this process can still allocate, under a limit that may change at run time. Thread-safe.
package final class MemoryGauge: Sendable {
  /// The first lines of the files that show the limit.
  private struct Source {
    var paths: [String] = []
    var lines: [ArraySlice<UInt8>] = []
    var pollsUntilRead: Int = 0
  }

  /// After this many polls the limits are read although no file has changed.
  private static let pollsPerRead: Int = 30

  private let current: Mutex<MemoryPlan>
  private let source = Mutex(Source())

  package init(_ plan: MemoryPlan) {
    current = Mutex(plan)
  }

  /// The plan for the current limit. Buffers keep the sizes that they got at the start.
  package var plan: MemoryPlan { current.withLock { $0 } }

  /// Looks at the system's limit, and returns the new plan if that limit has changed. It is cheap enough for each second.
  package func poll() -> MemoryPlan? {
    guard source.withLock({ Self.mayHaveChanged(&$0) }) else { return nil }
    let system: SystemLimits = .read()
    let changed: MemoryPlan? = current.withLock { plan in
      let next: MemoryPlan = plan.following(system)
      guard next.limitBytes != plan.limitBytes || next.processLimitBytes != plan.processLimitBytes
      else { return nil }
      plan = next
      return next
    }
    // A file that could not be read at that moment must not raise the limit for long.
    if changed != nil { source.withLock { $0.pollsUntilRead = 0 } }
    return changed
  }

  private static func mayHaveChanged(_ source: inout Source) -> Bool {
    let isDue: Bool = source.pollsUntilRead == 0
    source.pollsUntilRead = isDue ? pollsPerRead : source.pollsUntilRead - 1
    if isDue { source.paths = SystemLimits.memoryLimitFiles().filter(Files.exists) }
    var lines: [ArraySlice<UInt8>] = []
    for path in source.paths {
      guard let bytes = try? OpenFile(reading: path).read(bytesMax: 64) else {
        // Without a free file descriptor, the limit would seem to be gone. The next poll tries again.
        source.pollsUntilRead = 0
        return false
      }
      lines.append(bytes.prefix { $0 != UInt8(ascii: "\n") })
    }
    return exchange(&source.lines, with: lines) != lines || isDue
  }

  /// The lower of the machine's available memory and the remainder of the process's limit; nil if neither is known.
  package var freeBytes: Int? {
    let allowed: Int? = plan.processLimitBytes.map { $0 - Heap.anonymousBytes }
    return [allowed, Self.availableBytes].compactMap(\.self).min()
  }

  /// Whether the key index of a snapshot may grow further alongside the member's own.
  package var allowsSecondIndex: Bool { freeBytes ?? .max >= plan.secondIndexReserveBytes }

  /// Reads the line `MemAvailable:  1234 kB`.
  private static var availableBytes: Int? {
    let bytes: [UInt8] = (try? Files.read("/proc/meminfo", bytesMax: 16 << 10)) ?? []
    let lines: [Substring] = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
    let line: Substring? = lines.first { $0.hasPrefix("MemAvailable:") }
    let number: Substring? = line?.split(whereSeparator: \.isWhitespace).dropFirst().first
    return number.flatMap { Int($0) }.map { $0 << 10 }
  }
}
