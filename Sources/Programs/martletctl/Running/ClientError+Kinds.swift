import MartletClient
import MartletRPC

extension ClientError {
  var isFailedPrecondition: Bool { grpcStatus == Int(RPCCode.failedPrecondition.rawValue) }

  /// Whether no server has responded, or one has responded that it cannot serve now.
  var isUnavailable: Bool {
    code == .unavailable || code == .deadlineExceeded
      || grpcStatus == Int(RPCCode.unavailable.rawValue)
  }
}
