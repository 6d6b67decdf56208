import MartletSockets

extension RPCServer {
  /// Why an address could not be bound, in words for the operator.
  package static func listenReason(_ error: any Error) -> String { ListenFailure.reason(of: error) }
}
