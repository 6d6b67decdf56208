#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The system's limit on the file descriptors that the process may have open, sockets included.
package enum OpenFiles {
  #if canImport(Glibc)
  private static let kind = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
  #else
  private static let kind = RLIMIT_NOFILE
  #endif

  /// The number of file descriptors that may be open at a time.
  package static var limit: Int {
    var limit = rlimit()
    guard getrlimit(kind, &limit) == 0 else { return Int(getdtablesize()) }
    return Int(clamping: limit.rlim_cur)
  }

  /// Raises the limit as far as the process may without privileges.
  package static func raiseLimit() {
    var limit = rlimit()
    guard getrlimit(kind, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
    limit.rlim_cur = limit.rlim_max
    _ = setrlimit(kind, &limit)
  }
}
