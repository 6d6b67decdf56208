#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The kinds of socket(2) as the numbers that it takes. C libraries declare them in different types.
public enum SocketKind {
  public static let stream = number(SOCK_STREAM)
  public static let datagram = number(SOCK_DGRAM)

  /// Added to a kind: the socket is closed when the process runs another program. macOS knows no such kind.
  #if canImport(Darwin)
  public static let closeOnExec: Int32 = 0
  #else
  public static let closeOnExec = number(SOCK_CLOEXEC)
  #endif

  #if canImport(Glibc)
  private static func number(_ kind: __socket_type) -> Int32 { Int32(kind.rawValue) }
  #else
  private static func number(_ kind: Int32) -> Int32 { kind }
  #endif
}
