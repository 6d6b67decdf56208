#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Finds out how many processors a process can keep busy. SwiftNIO's count misses the quotas of ancestors and of
/// systemd's units, and can exceed the machine.
package enum ProcessorLimit {
  /// What the system allows, and the memory suffices for.
  package static let count: Int = min(
    count(online: sysconf(Int32(_SC_NPROCESSORS_ONLN)), reading: CgroupController.contents),
    MemoryBudget.process.processorsMax
  )

  /// The lowest of `online`, the process's affinity and the quotas of its cgroups, rounded up. `read` returns the text of a
  /// file, or nil if it cannot be read.
  package static func count(online: Int, reading read: (_ path: String) -> String?) -> Int {
    func words(_ path: String) -> [Substring] {
      (read(path) ?? "").split(whereSeparator: \.isWhitespace)
    }
    let mask: Substring =
      words("/proc/self/status").drop { $0 != "Cpus_allowed:" }.dropFirst().first ?? ""
    var limits: [Int] = [online, mask.reduce(0) { $0 + ($1.hexDigitValue ?? 0).nonzeroBitCount }]
    for (directory, isUnified) in CgroupController(name: "cpu").cgroups(reading: read) {
      let files: [String] = isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
      let numbers: [Int] = files.flatMap { words("\(directory)/\($0)") }.compactMap { Int($0) }
      guard numbers.count == 2, numbers.allSatisfy({ $0 > 0 }) else { continue }
      limits.append((numbers[0] - 1) / numbers[1] + 1)
    }
    return limits.filter { $0 > 0 }.min() ?? 1
  }
}
