#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The memory and the processors that the system allows this process at one moment.
package struct SystemLimits: Hashable, Sendable {
  /// Returns the text of a file, or nil if it cannot be read.
  package typealias Reader = (_ path: String) -> String?

  /// Version 1 of cgroups shows a number near 2^63 where there is no limit.
  private static let plausibleBytes: Range<Int> = 1..<(1 << 60)

  /// Nil if no limit is known.
  package var memoryBytes: Int?
  package var processorCount: Int

  package init(memoryBytes: Int? = nil, processorCount: Int = 1) {
    self.memoryBytes = memoryBytes
    self.processorCount = processorCount
  }

  /// Reads some files in `/proc` and `/sys`.
  package static func read() -> SystemLimits {
    let pages: Int = sysconf(Int32(_SC_PHYS_PAGES))
    return SystemLimits(
      physicalBytes: pages * sysconf(Int32(_SC_PAGESIZE)),
      onlineProcessors: sysconf(Int32(_SC_NPROCESSORS_ONLN)),
      reading: CgroupController.contents
    )
  }

  /// The short files whose first lines change with the memory limit. Polling them costs much less than `read`, but misses the hidden
  /// ancestors of version 1 and a move to another cgroup.
  package static func memoryLimitFiles() -> [String] {
    let cgroups = CgroupController(name: "memory").cgroups(reading: CgroupController.contents)
    return ["/proc/meminfo"]
      + cgroups.flatMap { group in
        limitFiles(isUnified: group.isUnified).map { "\(group.directory)/\($0)" }
      }
  }

  /// Above `memory.high`, the kernel stalls the process instead of killing it.
  private static func limitFiles(isUnified: Bool) -> [String] {
    isUnified ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]
  }

  /// The numbers are the kernel's, and not positive if they are unknown.
  package init(physicalBytes: Int, onlineProcessors: Int, reading read: Reader) {
    let memory: [Int] = [physicalBytes] + Self.memoryLimits(read)
    memoryBytes = memory.filter(Self.plausibleBytes.contains).min()
    let processors: [Int] = [onlineProcessors] + Self.processorLimits(read)
    processorCount = processors.filter { $0 > 0 }.min() ?? 1
  }

  /// The limits of the process's cgroup and its ancestors, and `MemTotal`. In an LXC container, only that shows the limit of a hidden
  /// parent cgroup.
  private static func memoryLimits(_ read: Reader) -> [Int] {
    var texts: [Substring?] = []
    for (directory, isUnified) in CgroupController(name: "memory").cgroups(reading: read) {
      let files: [String] = limitFiles(isUnified: isUnified)
      texts += files.map { words(read("\(directory)/\($0)")).first }
      guard !isUnified else { continue }
      // The statistics include the ancestors that a container does not see.
      texts.append(value(of: "hierarchical_memory_limit", in: read("\(directory)/memory.stat")))
    }
    let kibibytes: Int? = value(of: "MemTotal:", in: read("/proc/meminfo")).flatMap { Int($0) }
    return texts.compactMap { $0.flatMap { Int($0) } } + [(kibibytes ?? 0) << 10]
  }

  /// The process's affinity and the quotas of its cgroups, rounded up. SwiftNIO's count misses the quotas of ancestors and of
  /// systemd's units, and can exceed the machine.
  private static func processorLimits(_ read: Reader) -> [Int] {
    let mask: Substring = value(of: "Cpus_allowed:", in: read("/proc/self/status")) ?? ""
    var limits: [Int] = [mask.reduce(0) { $0 + ($1.hexDigitValue ?? 0).nonzeroBitCount }]
    for (directory, isUnified) in CgroupController(name: "cpu").cgroups(reading: read) {
      let files: [String] = isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
      let texts: [Substring] = files.flatMap { words(read("\(directory)/\($0)")) }
      let numbers: [Int] = texts.compactMap { Int($0) }
      guard numbers.count == 2, numbers.allSatisfy({ $0 > 0 }) else { continue }
      limits.append((numbers[0] - 1) / numbers[1] + 1)
    }
    return limits
  }

  /// The word that follows `name`.
  private static func value(of name: Substring, in text: String?) -> Substring? {
    words(text).drop { $0 != name }.dropFirst().first
  }

  private static func words(_ text: String?) -> [Substring] {
    (text ?? "").split(whereSeparator: \.isWhitespace)
  }
}
