import CMartletSupport
import Glibc
import MartletFiles

/// The address space of this process, where it is limited (`ulimit -v`).
package enum AddressSpace {
  /// The limit in bytes, or nil when there is none.
  private static var limitBytes: Int? {
    var limit = rlimit()
    guard getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0 else { return nil }
    return Int(exactly: limit.rlim_cur)
  }

  /// Where the address space is limited, makes threads share malloc's heaps: otherwise malloc reserves 64 MiB
  /// for each thread. Call it before any thread starts.
  package static func shareHeaps() {
    if let heapsMax { martlet_limit_heaps(Int32(clamping: heapsMax)) }
  }

  /// How many heaps fit into an eighth of the limit; nil when there is none.
  static var heapsMax: Int? { limitBytes.map { max($0 / 8 / (64 << 20), 1) } }

  /// How many bytes to map for a store that wants `wanted`: all of them without a limit. With a limit, at
  /// most half of the address space that is left, because everything else needs the rest, but never less than
  /// `least`.
  static func mapBytes(wanted: Int, least: Int) -> Int {
    guard let limitBytes else { return wanted }
    return max(min(wanted, (limitBytes - usedBytes) / 2), least)
  }

  /// Whether a quarter of the address space would be left for memory and thread stacks after mapping `bytes`
  /// more. `returned` is the length of a map that is unmapped first.
  static func hasRoom(forMap bytes: Int, afterReturning returned: Int = 0) -> Bool {
    guard let limitBytes else { return true }
    return limitBytes - usedBytes + returned - bytes >= limitBytes / 4
  }

  /// The address space in use, in bytes; 0 when the system does not report it.
  private static var usedBytes: Int {
    guard let text = try? Files.read("/proc/self/statm", bytesMax: 128) else { return 0 }
    // The first of several numbers is the size in pages.
    let digits = text.prefix { $0 != UInt8(ascii: " ") }
    let pages = Int(String(decoding: digits, as: UTF8.self)) ?? 0
    return pages * sysconf(Int32(_SC_PAGESIZE))
  }
}
