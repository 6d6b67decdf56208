package import MartletBase
import MartletSockets
import NIOCore
import NIOPosix

extension ConnectionFault {
  /// Converts the error of an attempt to connect.
  package init(_ error: any Error) {
    switch error {
    case let fault as ConnectionFault: self = fault
    case let failure as ConnectionFailure: self.init(failure.kind, failure.description)
    case let error as NIOConnectionError:
      // The host may have several addresses; only the reason of the last one is reported.
      let reason = error.connectionErrors.last?.error ?? error.dnsAError ?? error.dnsAAAAError
      self = reason.map { Self($0) } ?? Self(.other, "\(error)")
    case ChannelError.connectTimeout: self.init(.other, "connection timed out")
    default: self.init(.other, ListenFailure.reason(of: error))
    }
  }
}

extension RPCError {
  /// Why the call got no response, without the server's address.
  package var fault: ConnectionFault {
    dialError.map { ConnectionFault($0) }
      ?? (code == .deadlineExceeded ? .silent : ConnectionFault(.other, status.message))
  }
}
