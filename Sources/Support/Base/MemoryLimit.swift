#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Finds out how much memory a process may use.
package enum MemoryLimit {
  /// Version 1 shows a number near 2^63 where there is no limit.
  private static let plausibleBytes = 1..<(1 << 60)

  /// The lower of the cgroups' limit and the machine's memory; nil if neither is known.
  static func ofProcess() -> Int? {
    let pages = sysconf(Int32(_SC_PHYS_PAGES))
    let physical = pages > 0 ? pages * sysconf(Int32(_SC_PAGESIZE)) : nil
    return [ofCgroups(reading: CgroupController.contents), physical].compactMap(\.self).min()
  }

  /// The lowest limit of the process's cgroup and its ancestors, in versions 1 and 2; nil if there is none. `read` returns
  /// the text of a file, or nil if it cannot be read.
  package static func ofCgroups(reading read: (_ path: String) -> String?) -> Int? {
    let limits: [Int] = CgroupController(name: "memory").cgroups(reading: read).flatMap {
      Self.limits(in: $0.directory, isUnified: $0.isUnified, read)
    }
    return limits.filter { plausibleBytes.contains($0) }.min()
  }

  private static func limits(
    in directory: String,
    isUnified: Bool,
    _ read: (String) -> String?
  ) -> [Int] {
    func words(_ name: String) -> [Substring] {
      (read("\(directory)/\(name)") ?? "").split(whereSeparator: \.isWhitespace)
    }
    // Above `memory.high`, the kernel stalls the process instead of killing it.
    if isUnified { return (words("memory.max") + words("memory.high")).compactMap { Int($0) } }
    // The statistics include the ancestors that a container does not see.
    let inherited = words("memory.stat").drop { $0 != "hierarchical_memory_limit" }.prefix(2)
    return (words("memory.limit_in_bytes") + Array(inherited)).compactMap { Int($0) }
  }
}
