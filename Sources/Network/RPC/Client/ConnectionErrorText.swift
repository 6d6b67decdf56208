import MartletSockets
import NIOCore
import NIOPosix

/// Why a connection could not be made, in few words.
package enum ConnectionErrorText {
  package static func text(of error: any Error) -> String {
    switch error {
    case let error as NIOConnectionError:
      // The host may have several addresses; only the reason of the last one is reported.
      let reason = error.connectionErrors.last?.error ?? error.dnsAError ?? error.dnsAAAAError
      return reason.map { text(of: $0) } ?? "\(error)"
    case ChannelError.connectTimeout: return "connection timed out"
    default: return ListenFailure.reason(of: error)
    }
  }
}
