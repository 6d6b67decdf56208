import NIOCore
import NIOPosix

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Why a connection could not be made, in few words.
package enum ConnectionErrorText {
  package static func text(of error: any Error) -> String {
    switch error {
    case let error as NIOConnectionError:
      // The host may have several addresses; only the reason of the last one is reported.
      let reason = error.connectionErrors.last?.error ?? error.dnsAError ?? error.dnsAAAAError
      return reason.map { text(of: $0) } ?? "\(error)"
    case let error as SocketAddressError.UnknownHost: return error.errorDescription
    case let error as IOError: return String(cString: strerror(error.errnoCode))
    case ChannelError.connectTimeout: return "no answer"
    default: return "\(error)"
    }
  }
}
