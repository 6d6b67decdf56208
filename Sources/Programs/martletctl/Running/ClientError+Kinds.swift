import MartletClient
import MartletRPC

extension ClientError {
  /// Whether no server has responded, or one has responded that it cannot serve now.
  var isUnavailable: Bool {
    code == .unavailable || code == .deadlineExceeded
      || grpcStatus == Int(RPCCode.unavailable.rawValue)
  }
}
